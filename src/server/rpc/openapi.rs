//! The description of all methods as an OpenAPI document, for programs that make clients and pages from it.
//!
//! It is made from the definitions of the methods, and from what the readers of their types tell. Where that is not all
//! members of an answer, the help names them.

use std::sync::LazyLock;

use serde_json::{Map, Value as Json, json};
use synod_protocol::method::{ANY, BALLOT, Parameter, Shapes};
use synod_xmlrpc::Shape;

use super::json::PATH;
use super::methods::{METHODS, Method};

/// The document, in version 3.1 of OpenAPI.
pub(crate) static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    let paths: Map<String, Json> =
        METHODS.iter().map(|method| (format!("{PATH}{}", method.name), json!({ "post": operation(method) }))).collect();
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Synod",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The methods of a node of a Synod cluster, with JSON. They are the same as over XML-RPC. An \
                            integer of the node's own beyond 2^53 comes as a string of its digits, which is taken back \
                            where an integer is expected.",
        },
        "security": [{}, { "basic": [] }],
        "paths": paths,
        "components": {
            "securitySchemes": { "basic": { "type": "http", "scheme": "basic" } },
            "schemas": {
                "base64": only("base64", &json!({ "type": "string", "contentEncoding": "base64" })),
                "dateTime": only("dateTime.iso8601", &json!({ "type": "string" })),
                "problem": problem(),
            },
            "responses": {
                "problem": {
                    "description": "The call was refused or has failed.",
                    "content": { "application/problem+json": { "schema": reference("problem") } },
                },
            },
        },
    })
    .to_string()
});

fn operation(method: &Method) -> Json {
    let Shapes { parameters, answer } = (method.shapes)();
    let known = if let Shape::Tuple(known) = parameters { known } else { Vec::new() };
    let slots = method.parameters.iter().flat_map(|parameter| parameter.names().map(move |name| (parameter, name)));
    let schema_at = |(at, (parameter, name)): (usize, (&'static Parameter, &'static str))| ParameterSlot {
        name,
        parameter,
        schema: schema_of(parameter, known.get(at)),
    };
    let slots: Vec<ParameterSlot> = slots.enumerate().map(schema_at).collect();
    let has_required = slots.iter().any(|slot| !slot.parameter.is_optional);
    let returns = method.signatures.first().and_then(|row| row.first()).copied().unwrap_or(ANY);
    let returns = if answer == Shape::Any { schema(returns) } else { schema_of_shape(&answer, true) };
    json!({
        "operationId": method.name,
        "tags": [method.name.split_once('.').map_or("synod", |(family, _)| family)],
        "description": method.about(),
        "x-role": method.role,
        "requestBody": {
            "required": has_required,
            "content": { "application/json": { "schema": { "anyOf": [named(&slots), listed(&slots)] } } },
        },
        "responses": {
            "200": { "description": "The answer.", "content": { "application/json": { "schema": returns } } },
            "default": { "$ref": "#/components/responses/problem" },
        },
    })
}

/// One position in a list of parameters.
struct ParameterSlot {
    name: &'static str,
    parameter: &'static Parameter,
    schema: Json,
}

/// The parameters as an object.
fn named(slots: &[ParameterSlot]) -> Json {
    let properties: Map<String, Json> = slots.iter().map(|slot| (slot.name.to_owned(), slot.schema.clone())).collect();
    let required = slots.iter().filter(|slot| !slot.parameter.is_optional).map(|slot| slot.name);
    json!({
        "type": "object",
        "properties": properties,
        "required": required.collect::<Vec<_>>(),
        "additionalProperties": false,
    })
}

/// The parameters as an array.
fn listed(slots: &[ParameterSlot]) -> Json {
    let required = slots.iter().filter(|slot| !slot.parameter.is_optional).count();
    let mut list = json!({ "type": "array", "minItems": required, "maxItems": slots.len() });
    // JSON Schema does not allow an empty list here.
    if !slots.is_empty() {
        list["prefixItems"] = slots.iter().map(|slot| slot.schema.clone()).collect();
    }
    list
}

/// The schema of a parameter: by its declared types, or by its shape if that tells more.
fn schema_of(parameter: &Parameter, shape: Option<&Shape>) -> Json {
    match (parameter.types, shape) {
        (["struct" | "array"], Some(shape)) if *shape != Shape::Any => schema_of_shape(shape, false),
        ([one], _) => schema(one),
        (several, _) => json!({ "anyOf": several.iter().map(|kind| schema(kind)).collect::<Vec<_>>() }),
    }
}

/// The schema of a shape. In an answer all members are there but those that are optional.
fn schema_of_shape(shape: &Shape, is_answer: bool) -> Json {
    let inner = |shape: &Shape| schema_of_shape(shape, is_answer);
    match shape {
        Shape::Any => json!({}),
        Shape::Boolean => schema("boolean"),
        Shape::Int => schema("int"),
        Shape::Double => schema("double"),
        Shape::String => schema("string"),
        Shape::DateTime => schema("dateTime.iso8601"),
        Shape::Base64 => schema("base64"),
        Shape::Map => schema("struct"),
        Shape::OneOf(texts) => json!({ "type": "string", "enum": texts }),
        Shape::Optional(shape) => inner(shape),
        Shape::Array(element) => json!({ "type": "array", "items": inner(element) }),
        Shape::Tuple(elements) => {
            json!({ "type": "array", "prefixItems": elements.iter().map(inner).collect::<Vec<_>>() })
        }
        Shape::Struct(members) => {
            let properties: Map<String, Json> =
                members.iter().map(|(name, shape)| ((*name).to_owned(), inner(shape))).collect();
            let is_there = |(_, shape): &&(_, Shape)| is_answer && !matches!(shape, Shape::Optional(_) | Shape::Any);
            let required: Vec<&str> = members.iter().filter(is_there).map(|(name, _)| *name).collect();
            json!({ "type": "object", "properties": properties, "required": required })
        }
    }
}

/// The schema of a type in a signature.
fn schema(kind: &str) -> Json {
    match kind {
        "int" => json!({ "type": "integer" }),
        "double" => json!({ "type": "number" }),
        "struct" => json!({ "type": "object" }),
        "base64" => reference("base64"),
        "dateTime.iso8601" => reference("dateTime"),
        BALLOT => json!({ "type": ["string", "integer", "object"] }),
        // The value may contain more such values, but not null.
        ANY => json!({ "type": ["string", "number", "boolean", "array", "object"] }),
        // The others have the same names in JSON.
        same => json!({ "type": same }),
    }
}

fn reference(name: &str) -> Json {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

/// An object with this one member.
fn only(name: &str, schema: &Json) -> Json {
    json!({ "type": "object", "properties": { name: schema }, "required": [name], "additionalProperties": false })
}

fn problem() -> Json {
    let text = json!({ "type": "string" });
    json!({
        "type": "object",
        "required": ["type", "title", "status", "detail", "code", "definite"],
        "properties": {
            "type": text,
            "title": text,
            "status": { "type": "integer" },
            "detail": { "type": "string", "description": "What happened, and often what to do." },
            "code": { "type": "integer", "description": "The code of the fault; synod.faults lists them." },
            "definite": { "type": "boolean", "description": "Whether the call certainly had no effect." },
        },
    })
}
