"""The `ferrolite` program, which shares the native module's engine."""

import signal
import sys

from . import _native


def main() -> None:
    # The program handles Ctrl-C itself, where it should not simply end.
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    sys.exit(_native.run_program(["ferrolite", *sys.argv[1:]]))


if __name__ == "__main__":
    main()
