"""Changes the client's time limits for a test."""

import contextlib
import sys
from unittest import mock


@contextlib.contextmanager
def timing(**limits):
    """Sets these constants of `synod._timing` in every module that has imported them."""
    modules = [module for name, module in list(sys.modules.items()) if name.startswith("synod.")]
    with contextlib.ExitStack() as patches:
        for name, value in limits.items():
            users = [module for module in modules if hasattr(module, name)]
            assert users, name
            for module in users:
                patches.enter_context(mock.patch.object(module, name, value))
        yield
