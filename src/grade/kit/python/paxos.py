"""Single-decree Paxos. README.md lists the tasks; server.py describes `network` and `disk`.

Each public method is an XML-RPC method, and several may run at the same time.
A ballot is [round, id]. An instance is the name of one agreement.
"""

import threading


class Paxos:
    def __init__(self, me, network, disk):
        self.me = me
        self.network = network
        self.disk = disk
        self.lock = threading.RLock()

    def propose(self, value, instance):
        """Returns {"ok": True, "value": the chosen value}, or {"ok": False} if no majority answers."""
        # TODO: run both phases, then commit.
        return {"ok": False}

    def prepare(self, ballot, instance):
        """Promises with {"ok": True}, or refuses with {"ok": False}.

        If this server has accepted a value, a promise also has "accepted_ballot" and "accepted_value".
        """
        # TODO: phase 1 of the acceptor.
        return {"ok": False}

    def accept(self, ballot, value, instance):
        """Accepts with {"ok": True}, or refuses with {"ok": False}."""
        # TODO: phase 2 of the acceptor.
        return {"ok": False}

    def decided(self, instance):
        """Tells a client the chosen value, in the same form as `learn`."""
        # TODO: this server may have missed the commit.
        return self.learn(instance)

    def commit(self, value, instance):
        """Notes that a value is chosen."""
        with self.lock:
            if not self.learn(instance)["ok"]:
                self.disk.write_agreed(instance, value)
                self.disk.save(f"decided {instance}", {"ok": True, "value": value})
        return {"ok": True}

    def learn(self, instance):
        """Tells what this server knows: {"ok": True, "value": the chosen value}, or {"ok": False}."""
        with self.lock:
            return self.disk.load(f"decided {instance}", {"ok": False})

    def reset(self):
        """Forgets everything. If you keep state outside the disk, clear it here."""
        with self.lock:
            self.disk.clear()
        return {"ok": True}
