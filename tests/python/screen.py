"""Pictures and sentences in terminals of several sizes. The arguments: the program, a node's address, and a trace.

Standard library only. Ends with 0 and the line "ok" if everything is as it should be.
"""

import fcntl
import os
import pty
import struct
import subprocess
import sys
import termios

PROGRAM, ADDRESS, TRACE = sys.argv[1:]


def shown(command, columns, rows=500, pager="sed s/^/paged:/"):
    """The lines that a command writes to a terminal of this size."""
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", rows, columns, 0, 0))
    env = {"PATH": os.environ["PATH"], "PAGER": pager, "NO_COLOR": "1"}
    said = b""
    with subprocess.Popen([PROGRAM, "--connect", ADDRESS, "-c", command], stdin=theirs, stdout=theirs, stderr=theirs, env=env):
        os.close(theirs)
        try:
            while more := os.read(ours, 4096):
                said += more
        except OSError:
            pass  # Linux reports the end of a terminal as an error.
    os.close(ours)
    return said.decode().splitlines()


diagram, explain = f"diagram --from '{TRACE}'", f"explain --from '{TRACE}'"
for command in diagram, explain, "museum value-not-adopted":
    lines = shown(command, 120)
    assert 80 < max(map(len, lines)) <= 120, lines
    assert shown(command, 120, rows=4) == ["paged:" + line for line in lines]
    assert shown(command, 120, rows=4, pager="") == lines
    assert shown(command, 120, rows=4, pager="no-such-pager")[1:] == lines

shown("set value red on " + ADDRESS.split(":")[1], 80)
for command in explain, "set value blue on " + ADDRESS.split(":")[1]:
    narrow, wide = shown(command, 30), shown(command, 1000)
    assert max(map(len, narrow)) <= 30 < max(map(len, wide)), narrow
    assert " ".join(narrow).split() == " ".join(wide).split(), (narrow, wide)

print("ok")
