#!/usr/bin/env python3
"""Append to tests/compat/released_paths.rs the public Rust paths of a commit that it does not name yet.

Usage: tests/compat/generate_paths.py COMMIT

The paths come from rustdoc's JSON output (tested with Rust 1.100). Set CARGO_TARGET_DIR to reuse compiled
dependencies.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
LIST = HERE / "released_paths.rs"
# A statement, and a field of a pattern, as `Api.functions` writes them.
STATEMENT = re.compile(r"\{ use \S+ \}|if let .*? = any\(\) \{\}|(?:let |_ = ).*?;")
FIELD = re.compile(r"\w+: _, ")
Json = dict[str, Any]


def rustdoc(commit: str) -> Json:
    """Return rustdoc's description of the library at a commit."""
    with tempfile.TemporaryDirectory() as source:
        archive = subprocess.check_output(["git", "archive", commit], cwd=HERE.parent.parent)
        subprocess.run(["tar", "-xm", "-C", source], input=archive, check=True)
        target = Path(os.environ.get("CARGO_TARGET_DIR", f"{source}/target")).resolve()
        # Hidden items are left out: they are public only for sibling crates, or are aliases that the list already names.
        flags = "-Zunstable-options --output-format=json"
        env = os.environ | {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": flags, "CARGO_TARGET_DIR": str(target)}
        subprocess.run(["cargo", "doc", "--locked", "--no-deps", "--lib"], cwd=source, env=env, check=True)
        manifest = tomllib.loads(Path(source, "Cargo.toml").read_text())
        crates = ["synod", *filter(is_library, manifest["workspace"]["dependencies"])]
        return merge([json.loads((target / "doc" / f"{crate.replace('-', '_')}.json").read_text()) for crate in crates])


def is_library(name: str) -> bool:
    """Whether the facade may re-export this dependency."""
    return name.startswith("synod-") and name not in ("synod-grade", "synod-testkit")


def merge(crates: list[Json]) -> Json:
    """Join the descriptions of several crates into one whose root is the first. IDs become unique strings."""
    defined = {
        (item["kind"], *item["path"]): f"{number}:{id_}"
        for number, crate in enumerate(crates)
        for id_, item in crate["paths"].items()
        if item["crate_id"] == 0
    }

    def qualify(number: int, value: Any, key: str = "") -> Any:
        if isinstance(value, dict):
            return {name: qualify(number, member, name) for name, member in value.items()}
        if isinstance(value, list):
            return [qualify(number, element, key) for element in value]
        if isinstance(value, int) and key in ("id", "items", "fields", "variants", "impls", "tuple"):
            item, own = crates[number]["paths"].get(str(value)), f"{number}:{value}"
            return defined.get((item["kind"], *item["path"]), own) if item and item["crate_id"] else own
        return value

    index = {f"{n}:{id_}": qualify(n, item) for n, crate in enumerate(crates) for id_, item in crate["index"].items()}
    return {"root": f"0:{crates[0]['root']}", "index": index}


def tagged(value: Json) -> tuple[str, Any]:
    """Split an externally tagged enum into its tag and content."""
    return next(iter(value.items()))


def angled(parts: list[str], prefix: str = "") -> str:
    """Format generic parameters or arguments; empty if there are none."""
    return f"{prefix}<{', '.join(parts)}>" if parts else ""


class Api:
    """The public paths of a crate, and the Rust code that names them."""

    def __init__(self, crate: Json) -> None:
        self.index = crate["index"]
        self.items = sorted(self.walk("synod", self.index[str(crate["root"])]), key=lambda pair: pair[0])
        self.paths = {item["id"]: path for path, item in self.items}

    def children(self, parent: str, ids: list[int | None]) -> Iterator[tuple[str, Json]]:
        """Yield the path and item of each child, following re-exports."""
        for item in (self.index[str(id_)] for id_ in ids if id_ is not None):
            use = item["inner"].get("use")
            if use and use["id"] not in self.index:
                continue  # a re-export of a hidden item
            if use and use["is_glob"]:
                yield from self.children(parent, self.index[str(use["id"])]["inner"]["module"]["items"])
                continue
            yield f"{parent}::{(use or item)['name']}", self.index[str(use["id"])] if use else item

    def walk(self, path: str, item: Json) -> Iterator[tuple[str, Json]]:
        """Yield everything that `use` can import from a module, recursively."""
        for child_path, child in self.children(path, item["inner"]["module"]["items"]):
            yield child_path, child
            if "module" in child["inner"]:
                yield from self.walk(child_path, child)

    def type(self, value: Json | None) -> str:
        """Format a type that occurs in a bound."""
        if value is None:
            return "()"
        tag, inner = tagged(value)
        if tag == "borrowed_ref":
            return ("&mut " if inner["is_mutable"] else "&") + self.type(inner["type"])
        if tag == "resolved_path":
            return self.path(inner)
        if tag == "tuple":
            return f"({''.join(self.type(element) + ', ' for element in inner)})"
        if tag in ("generic", "primitive"):
            return inner
        raise NotImplementedError(f"cannot format the type {value}")

    def path(self, value: Json) -> str:
        """Format a type or trait with its arguments. paths.rs imports those of other crates."""
        name = self.paths.get(value["id"], value["path"].split("::")[-1])
        if not value["args"]:
            return name
        tag, args = tagged(value["args"])
        if tag == "parenthesized":
            return f"{name}({', '.join(map(self.type, args['inputs']))}) -> {self.type(args['output'])}"
        parts = [
            self.type(arg["type"]) if "type" in arg else "'_" if arg["lifetime"] == "'_" else "'static"
            for arg in args["args"]
        ]
        return name + angled(parts + [self.constraint(constraint) for constraint in args["constraints"]])

    def constraint(self, value: Json) -> str:
        """Format the constraint on an associated type. `impl Trait` is not allowed in a bound, so it becomes one."""
        type_ = value["binding"]["equality"]["type"]
        if "impl_trait" in type_:
            return f"{value['name']}: {self.bounds(type_['impl_trait'])}"
        return f"{value['name']} = {self.type(type_)}"

    def bounds(self, bounds: list[Json]) -> str:
        """Format the bounds of a type parameter."""
        traits = [b["trait_bound"] for b in bounds if "trait_bound" in b]
        return " + ".join([self.path(t["trait"]) for t in traits if t["modifier"] == "none"] + ["'static"])

    def parameters(self, generics: Json) -> dict[str, str]:
        """Map each named type parameter to its declaration."""
        clauses = [p["bound_predicate"] for p in generics["where_predicates"] if "bound_predicate" in p]
        declared = {}
        for parameter in generics["params"]:
            name, kind = parameter["name"], parameter["kind"].get("type")
            if kind and not kind["is_synthetic"]:
                more = [b for clause in clauses if clause["type"] == {"generic": name} for b in clause["bounds"]]
                declared[name] = f"{name}: {self.bounds(kind['bounds'] + more)}"
        return declared

    def member(self, owner: str, item: Json) -> tuple[list[str], str]:
        """Return a statement that names an associated item, after the type parameters that it needs."""
        tag, inner = tagged(item["inner"])
        path = f"{owner}::{item['name']}"
        if tag == "assoc_type":
            return [], f"let _: {path};"
        if tag != "function" or all("lifetime" in p["kind"] for p in inner["generics"]["params"]):
            return [], f"_ = {path};"
        # The type of an `impl Trait` argument can only be inferred from a call.
        named = self.parameters(inner["generics"])
        declared, arguments = list(named.values()), []
        for number, (_, type_) in enumerate(inner["sig"]["inputs"]):
            bounds = type_.get("borrowed_ref", {}).get("type", type_).get("impl_trait")
            if bounds:
                declared.append(f"I{number}: {self.bounds(bounds)}")
            borrow = "&mut " if "borrowed_ref" in type_ else ""
            arguments.append(f"{borrow}any::<I{number}>()" if bounds else "any()")
        return declared, f"_ = {path}{angled(list(named), '::')}({', '.join(arguments)});"

    def pattern(self, path: str, name: str, kind: Json | str) -> str:
        """Return a pattern that names the public fields of a struct or variant."""
        fields = [] if isinstance(kind, str) else tagged(kind)[1]
        ids = fields["fields"] if isinstance(fields, dict) else fields
        return f"{name} {{ {''.join(field['name'] + ': _, ' for _, field in self.children(path, ids))}.. }}"

    def functions(self, path: str, item: Json) -> Iterator[str]:
        """Yield Rust items that name an item and all its members."""
        tag, inner = tagged(item["inner"])
        if tag not in ("struct", "enum", "trait"):
            yield f"use {path} as _;"
            return
        name, statements = path.removeprefix("synod::").replace("::", "__"), []
        if tag == "trait":
            generics, owner, groups = [f"X: {path}"], "<X as It>", [inner["items"]]
        else:
            impls = [self.index[str(id_)]["inner"]["impl"] for id_ in inner["impls"]]
            inherent = [impl for impl in impls if impl["trait"] is None]
            # An impl block has the bounds of its type, and may add more.
            named = self.parameters((inherent[0] if inherent else inner)["generics"])
            generics, owner = list(named.values()), "It" + angled(list(named), "::")
            groups = [impl["items"] for impl in inherent]
        if tag == "struct":
            statements.append(f"let {self.pattern(path, owner, inner['kind'])} = any();")
        if tag == "enum":
            # Unlike a pattern, the import fails if the enum is replaced with a type alias.
            statements.append(f"{{ use {path}::*; }}")
            for variant_path, variant in self.children(path, inner["variants"]):
                kind = variant["inner"]["variant"]["kind"]
                pattern = self.pattern(variant_path, f"{owner}::{variant['name']}", kind)
                statements.append(f"if let {pattern} = any() {{}}")
        for _, member in self.children(path, [id_ for group in groups for id_ in group]):
            own, statement = self.member(owner, member)
            if own:
                yield f"fn {name}__{member['name']}{angled(generics + own)}() {{ use {path} as It; {statement} }}"
            else:
                statements.append(statement)
        yield f"fn {name}{angled(generics)}() {{ use {path} as It; {' '.join(statements)} }}"


def only_new(line: str, known: set[tuple[str, ...]]) -> str | None:
    """Remove from a line the statements and fields that are in `known`, and add the others to it."""

    def is_new(*key: str) -> bool:
        was_known = key in known
        known.add(key)
        return not was_known

    head, separator, body = line.partition(" as It; ")
    statements = []
    for statement in STATEMENT.findall(body):
        bare, fields = FIELD.sub("", statement), FIELD.findall(statement)
        new_fields = [field for field in fields if is_new(head, bare, field)]
        if is_new(head, bare) or new_fields:
            statements.append(bare.replace("{ .. }", f"{{ {''.join(new_fields)}.. }}"))
    if not is_new(head) and not statements:
        return None
    return f"{head}{separator}{' '.join(statements)} }}" if separator else line


def append(commit: str, lines: list[str]) -> None:
    """Append a module with what is new in these lines. Earlier modules are never rewritten."""
    listed = LIST.read_text()
    known: set[tuple[str, ...]] = set()
    for line in listed.splitlines():
        only_new(line, known)
    if new := [kept for line in lines if (kept := only_new(line, known))]:
        LIST.write_text("\n".join([listed, f"mod release_{commit} {{", "use super::*;", *new, "}", ""]))
    print(f"{LIST.name}: {len(new)} items are new, or have new members")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    api = Api(rustdoc(sys.argv[1]))
    append(sys.argv[1], [line for path, item in api.items for line in api.functions(path, item)])
