"""The shell at a terminal. The arguments: the program, the first port, a directory for the nodes, and where the user's
state is kept.

Standard library only. Ends with 0 and the line "ok" if everything is as it should be.
"""

import os
import pty
import select
import signal
import socket
import sys
import termios
import time

PROGRAM, PORT, DATA, STATE = sys.argv[1:]


class Shell:
    """A shell whose terminal we are."""

    def __init__(self, **env):
        self.said = b""
        self.pid, self.terminal = pty.fork()
        if self.pid == 0:
            kept = {"HOME": DATA, "XDG_STATE_HOME": STATE, "TERM": "xterm-256color", "LANG": "C.UTF-8"}
            args = [PROGRAM, "--base-port", PORT, "--data", DATA]
            os.execve(PROGRAM, args, kept | env)

    def type(self, keys):
        os.write(self.terminal, keys.encode())

    def until(self, text):
        """Reads until a text is there, and gives what was read, up to its end."""
        deadline = time.monotonic() + 60
        while text.encode() not in self.said:
            left = deadline - time.monotonic()
            assert left > 0 and select.select([self.terminal], [], [], left)[0], f"no {text!r} in {self.said!r}"
            try:
                more = os.read(self.terminal, 4096)
            except OSError:
                more = b""
            assert more, f"the shell ended without {text!r}: {self.said!r}"
            self.said += more
        at = self.said.index(text.encode()) + len(text.encode())
        before, self.said = self.said[:at], self.said[at:]
        return before.decode()

    def complete(self, text):
        """Presses Tab until a text is there: the state of the node that is asked may be a moment behind the last answer."""
        deadline = time.monotonic() + 60
        while text.encode() not in self.said:
            assert time.monotonic() < deadline, f"no {text!r} in {self.said!r}"
            self.type("\t")
            if select.select([self.terminal], [], [], 0.2)[0]:
                self.said += os.read(self.terminal, 4096)
        self.until(text)

    def ended(self):
        """Its exit code. What it still says is read, so that it need not wait for us."""
        try:
            while os.read(self.terminal, 4096):
                pass
        except OSError:
            pass
        return os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])


def wait_until_stopped():
    """The nodes of a shell that a signal has ended stop a moment later."""
    deadline = time.monotonic() + 60
    for port in range(int(PORT), int(PORT) + 5):
        while True:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)):
                    break
            assert time.monotonic() < deadline, f"node {port} outlives its shell"
            time.sleep(0.01)


responded = f"Node {PORT} responded: "

shell = Shell()
try:
    shell.until("5 nodes started")
    shell.until("Type help")
    shell.type(f"set value five on {PORT}\r")
    shell.until(responded)
    # Good news is green at a terminal.
    shell.type("restart\r")
    assert "\x1b[32m" in shell.until("All nodes are restarted"), "no colour"
    # Ctrl-C clears the line; nothing of it is run. Typed at the prompt, because before it the echo is the terminal's.
    shell.until("\x1b[?2004h")
    shell.type("set value nev")
    shell.until("nev")
    shell.type("\x03")
    # A new prompt. Until it is there, Ctrl-C throws away what was typed, as it does everywhere.
    shell.until("\x1b[?2004l")
    shell.until("\x1b[?2004h")
    shell.type(f"set value six on {PORT}\r")
    shell.until("'six' has been updated")
    # Tab completes what the cluster has.
    shell.until("\x1b[?2004h")
    shell.type("put kettle steaming\r")
    shell.until("Key 'kettle' is 'steaming'")
    shell.until("\x1b[?2004h")
    shell.type("get ket")
    shell.complete("get kettle")
    shell.type("\r")
    shell.until("steaming")
    # A wipe asks first. Enter and Ctrl-C mean no.
    for keys, said, left in [
        ("\r", "nothing was deleted", "steaming"),
        ("\x03", "nothing was deleted", "steaming"),
        ("y\r", "All nodes are restarted", "key 'kettle' not found"),
    ]:
        shell.until("\x1b[?2004h")
        shell.type("restart --all\r")
        shell.until("[y/N]")
        shell.type(keys)
        shell.until(said)
        shell.until("\x1b[?2004h")
        shell.type("get kettle\r")
        shell.until(left)
    # The next shell expects this decision.
    shell.until("\x1b[?2004h")
    shell.type(f"set value six on {PORT}\r")
    shell.until("'six' has been updated")
    # Bytes that are no UTF-8, typed or pasted, are an answer too. Nothing that came with them is run.
    for keys in [b"\xe4\r", b"set value \xe4 on 1\r", b"put k \xff restart\rrestart\r", b"\x1b[200~put a \xc3(\nrestart\n\x1b[201~"]:
        shell.until("\x1b[?2004h")
        os.write(shell.terminal, keys)
        shell.until("the line is not UTF-8 text; it was discarded")
    shell.until("\x1b[?2004h")
    shell.type("status\r")
    assert "are restarted" not in shell.until("5 of 5 nodes are up"), "what was dropped was run"
    # A line that is typed no further is dropped too, and so is one that is typed key by key. The next one counts.
    for keys, pause in [(b"put k \xe4x", 0), (b"put k \xe4x zz\r", 0.05)]:
        shell.until("\x1b[?2004h")
        for key in keys:
            os.write(shell.terminal, bytes([key]))
            time.sleep(pause)
        shell.until("the line is not UTF-8 text; it was discarded")
        shell.until("\x1b[?2004h")
        shell.type("status\r")
        shell.until("5 of 5 nodes are up")
    # A call that waits shows that, and Ctrl-C ends it with what is known.
    majority = range(int(PORT), int(PORT) + 3)
    for port in majority:
        shell.type(f"pause {port}\r")
        shell.until(f"Node {port} ")
        shell.until("\x1b[?2004h")
    for line, known in [(f"set value 7 on {PORT}", "may still take effect"), ("put k 1", "at most once; check with 'outcome ")]:
        shell.type(line + "\r")
        shell.until("Ctrl-C to cancel")
        shell.type("\x03")
        shell.until("outcome unknown: interrupted")
        shell.until(known)
        shell.until("\x1b[?2004h")
    for port in majority:
        shell.type(f"resume {port}\r")
        shell.until(f"Node {port} ")
        shell.until("\x1b[?2004h")
    # A wrong line is an answer, and not the end.
    shell.type("nonsense\r")
    shell.until("unknown command 'nonsense'")
    # Ctrl-D leaves.
    shell.type("status\r")
    shell.until("5 of 5 nodes are up")
    shell.until("\x1b[?2004h")
    shell.type("\x04")
    assert shell.ended() == 0
finally:
    try:
        os.kill(shell.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass

# With NO_COLOR nothing is coloured, and what was typed before is remembered.
shell = Shell(NO_COLOR="1")
try:
    shell.until("Type help")
    shell.until(f"Web page: http://127.0.0.1:{PORT}/")
    shell.until(f"Data directory: {DATA}")
    shell.type("history\r")
    shell.until("  nonsense")
    shell.type("tutorial\r")
    for scene, right in enumerate("2231123121", 1):
        shell.until(f"Scene {scene} of 10")
        shell.until("Your answer (1 to 3)? ")
        shell.type("1\r")
        seen = shell.until("Press Enter to continue.")
        assert ("Right." if right == "1" else "Not quite.") in seen, seen
        assert ("The nodes disagree" in seen) == (scene in (3, 6, 7)), seen
        shell.type("\r")
    shell.until(f"race {PORT} ")
    shell.until("\x1b[?2004h")
    shell.type(f"set value six on {PORT}\r")
    assert "\x1b[32m" not in shell.until("'six' has been updated"), "colour"
    shell.type("exit\r")
    assert shell.ended() == 0
finally:
    try:
        os.kill(shell.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass

# A signal at the prompt restores the terminal.
for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1):
    shell = Shell()
    shell.until("synod> ")
    assert not termios.tcgetattr(shell.terminal)[3] & termios.ICANON
    os.kill(shell.pid, number)
    shell.until("\x1b[?2004l")
    assert termios.tcgetattr(shell.terminal)[3] & termios.ICANON, number
    assert shell.ended() == -number
    wait_until_stopped()
print("ok")
