"""A substitute for the scheduler, the kubelet and cluster DNS: runs the API server's pods in Podman, and reports their status.

Each pod gets a new IP address. A pod that exits by itself fails the test.
"""

import base64
import http.client
import itertools
import json
import os
import re
import ssl
import subprocess
import time
import urllib.request
from pathlib import Path

NETWORK = "10.0.0"
API, API_CA = f"https://{NETWORK}.1:6443", "/mnt/certs/apiserver.crt"


def run(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def resolve(pod, variable):
    """The value of an entry of a container's `env`."""
    if "value" in variable:
        return variable["value"]
    field, *label = re.split(r"\['|'\]", variable["valueFrom"]["fieldRef"]["fieldPath"].removeprefix("metadata."))
    return pod["metadata"][field][label[0]] if label else pod["metadata"][field]


class Pod:
    def __init__(self, pod, number, api):
        self.name, self.spec, self.api = pod["metadata"]["name"], pod["spec"], api
        (self.container,) = self.spec["containers"]
        self.address, self.status = f"{NETWORK}.{number}", None
        self.dir = Path(f"/mnt/pods/{number}-{self.name}")
        self.dir.mkdir(parents=True)
        for words in [
            f"netns add pod{number}",
            f"link add pod{number} up master bridge type veth peer name eth0 netns pod{number}",
            f"-n pod{number} address add {self.address}/24 dev eth0",
            f"-n pod{number} link set eth0 up",
            f"-n pod{number} link set lo up",
        ]:
            run("ip", *words.split())
        self.start(f"/run/netns/pod{number}", {each["name"]: resolve(pod, each) for each in self.container.get("env", [])})

    def start(self, network, env):
        user, container = self.spec["securityContext"], self.container
        command = ["podman", "run", "--rm", "--pull=never", f"--name={self.name}", f"--network=ns:{network}", "--dns=none"]
        command += ["--no-hosts", "--volume=/mnt/hosts:/etc/hosts:ro", f"--user={user['runAsUser']}:{user['runAsGroup']}"]
        command += ["--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--security-opt=no-new-privileges"]
        command += [f"--interactive={container.get('stdin', False)}", *(f"--env={name}={env[name]}" for name in env)]
        volumes = {volume["name"]: self.directory(volume, user["fsGroup"]) for volume in self.spec["volumes"]}
        for mount in container["volumeMounts"]:
            command += [f"--volume={volumes[mount['name']]}:{mount['mountPath']}:{'ro' if mount.get('readOnly') else 'rw'}"]
        command += [container["image"], *(re.sub(r"\$\((\w+)\)", lambda name: env[name[1]], word) for word in container["args"])]
        with open(self.dir / "log", "w") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, stderr=log)

    def directory(self, volume, group):
        """Creates or updates a volume, with the owner and mode that `fsGroup` gives it."""
        path, files = self.dir / volume["name"], {}
        if source := volume.get("persistentVolumeClaim"):
            path = Path("/mnt/volumes", self.api(f"persistentvolumeclaims/{source['claimName']}")["metadata"]["uid"])
        elif source := volume.get("configMap"):
            files = {name: text.encode() for name, text in self.api(f"configmaps/{source['name']}")["data"].items()}
        elif source := volume.get("secret"):
            files = {name: base64.b64decode(text) for name, text in self.api(f"secrets/{source['secretName']}")["data"].items()}
        path.mkdir(parents=True, exist_ok=True)
        os.chown(path, 0, group)
        path.chmod(0o2775)
        for name, content in files.items():
            (path / ".new").write_bytes(content)
            (path / ".new").chmod(source["defaultMode"])
            (path / ".new").replace(path / name)
        return path

    def passes(self, probe):
        if probe not in self.container:
            return self.status is not None or self.name in run("podman", "ps", "--format={{.Names}}").split()
        get = self.container[probe]["httpGet"]
        (port,) = [port["containerPort"] for port in self.container["ports"] if port["name"] == get["port"]]
        try:
            # Like the kubelet, it does not verify the certificate.
            url, context = f"{get['scheme']}://{self.address}:{port}{get['path']}", ssl._create_unverified_context()
            urllib.request.urlopen(url, timeout=self.container[probe]["timeoutSeconds"], context=context).close()
        except (OSError, http.client.HTTPException):
            return False
        return True

    def report(self):
        assert self.process.poll() is None, f"{self.name} has exited"
        for volume in self.spec["volumes"]:
            if "secret" in volume:
                self.directory(volume, self.spec["securityContext"]["fsGroup"])
        if self.passes("livenessProbe" if self.status else "startupProbe"):
            status = str(self.passes("readinessProbe"))
            # No DNS cache has to expire here, so the date skips `minReadySeconds`.
            condition = {"type": "Ready", "status": status, "lastTransitionTime": "2026-01-01T00:00:00Z"}
            if status != self.status:
                self.api(f"pods/{self.name}/status", "PATCH", {"status": {"phase": "Running", "conditions": [condition]}})
            self.status = status

    def stop(self):
        run("podman", "stop", f"--time={self.spec['terminationGracePeriodSeconds']}", self.name)
        assert self.process.wait() == 0 or self.container.get("stdin"), f"{self.name} did not stop cleanly"

    def hosts_line(self):
        name = f"{self.name}.{self.spec.get('subdomain', 'pod')}"
        return f"{self.address} {name} {name}.default.svc.cluster.local\n"


class Runner:
    def __init__(self, token):
        self.token, self.context = token, ssl.create_default_context(cafile=API_CA)
        self.pods, self.numbers = {}, itertools.count(2)

    def api(self, path, method="GET", body=None):
        kind = "merge-patch+json" if method == "PATCH" else "json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": f"application/{kind}"}
        data = body and json.dumps(body).encode()
        request = urllib.request.Request(f"{API}/api/v1/namespaces/default/{path}", data, headers, method=method)
        with urllib.request.urlopen(request, context=self.context) as response:
            return json.load(response)

    def run_while(self, holds):
        while holds():
            for pod in self.api("pods")["items"]:
                self.reconcile(pod)
            time.sleep(0.2)

    def reconcile(self, pod):
        name, is_deleted = pod["metadata"]["name"], "deletionTimestamp" in pod["metadata"]
        if is_deleted == (name not in self.pods):
            if not is_deleted:
                self.pods[name].report()
            return
        if is_deleted:
            self.pods.pop(name).stop()
            self.api(f"pods/{name}", "DELETE", {"gracePeriodSeconds": 0})
        else:
            # A pod without a machine would vanish at its deletion, before its container has stopped.
            self.api(f"pods/{name}/binding", "POST", {"metadata": {"name": name}, "target": {"name": "machine"}})
            self.pods[name] = Pod(pod, next(self.numbers), self.api)
        Path("/mnt/hosts").write_text("127.0.0.1 localhost\n" + "".join(each.hosts_line() for each in self.pods.values()))
