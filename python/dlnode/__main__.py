import os
import signal
import subprocess
import sys

from dlnode import find_dlnode_bin

if __name__ == "__main__":
    command = [find_dlnode_bin(), *sys.argv[1:]]
    if sys.platform != "win32":
        os.execv(command[0], command)
    signal.signal(signal.SIGINT, lambda *_: None)  # Ctrl-C also reaches dlnode, which saves a checkpoint before it exits
    sys.exit(subprocess.call(command))
