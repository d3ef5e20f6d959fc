"""Records the packets on the stack's main overlay network and on the network of its published ports."""

import re
import subprocess
import time

from stack_under_test import NAME
from support.waiting import eventually

PORTS = (
    3000,
    4318,
    4369,
    5432,
    5555,
    5671,
    6379,
    8001,
    8002,
    8008,
    8080,
    8300,
    8301,
    8302,
    8405,
    8443,
    8500,
    9090,
    11434,
    15671,
    15691,
    16379,
    25672,
)


class Capture:
    def __init__(self, stack):
        self.stack = stack
        self.files = []
        self.processes = []

    def __enter__(self):
        ports = " or ".join(f"port {port}" for port in (*PORTS, *self.stack.ports.values()))
        for network in (f"{NAME}_net", "ingress"):
            # An overlay network is a bridge in a network namespace of the engine.
            network_id = self.stack.docker("network", "inspect", "-f", "{{.Id}}", network)
            [namespace] = (self.stack.engine.folder / "exec" / "netns").glob(f"*-{network_id[:9]}*")
            file = self.stack.folder / f"{network}-{time.monotonic_ns()}.pcap"
            self.files.append(file)
            self.processes.append(
                subprocess.Popen(
                    [
                        "nsenter",
                        f"--net={namespace}",
                        "tcpdump",
                        "-i",
                        "br0",
                        "-n",
                        "-U",
                        "-B",
                        "65536",
                        "-Z",
                        "root",
                        "-w",
                        file,
                        ports,
                    ],
                    stderr=subprocess.PIPE,
                    text=True,
                )
            )
            eventually(file.exists, 60, what="the start of tcpdump")
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.terminate()
        for process in self.processes:
            report = process.communicate(timeout=60)[1]
            assert "\n0 packets dropped by kernel" in report, report

    @property
    def data(self):
        return b"".join(file.read_bytes() for file in self.files)

    @property
    def ports(self):
        """The ports that have received data."""
        lines = subprocess.run(["tcpdump", "-nqr", self.files[0]], capture_output=True, text=True).stdout
        return {int(port) for port in re.findall(r"\.(\d+): tcp [1-9]", lines)}
