"""A second node for the RabbitMQ of the tests' instance."""
import os

from servers.instance import Instance
from servers.ports import listening

from .waiting import eventually

NAME = "second@localhost"


class SecondNode:
    """Joins the cluster when it is made; `.kill()`, `.start()`; `.leave()` undoes all of it."""

    def __init__(self, services, folder):
        assert services.may_disturb_broker, "this test needs the fixture `alone`"
        self.services, self.process = services, None
        rabbit = Instance(services.command[-1]).open().services["rabbit"]
        port, distribution = str(rabbit.ports["second_amqp"]), str(rabbit.ports["second_distribution"])
        (folder / "plugins").write_text("[].\n")
        (folder / "rabbitmq.conf").write_text(f"listeners.tcp.1 = 127.0.0.1:{port}\n"
                                              "cluster_formation.peer_discovery_backend = classic_config\n"
                                              "cluster_formation.classic_config.nodes.1 = rabbit@localhost\n")
        self.port = int(port)
        self.program = rabbit.sbin() / "rabbitmq-server"
        self.account = rabbit.instance.packages.account("root", rabbit.instance.folder)
        self.environment = {
            **rabbit.environment(), "RABBITMQ_NODENAME": NAME, "RABBITMQ_NODE_PORT": port,
            "RABBITMQ_DIST_PORT": distribution, "RABBITMQ_CONFIG_FILE": str(folder / "rabbitmq.conf"),
            "RABBITMQ_CONFIG_FILES": str(folder / "none" / "*.conf"), "RABBITMQ_PID_FILE": str(folder / "pid"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(folder / "plugins"), "RABBITMQ_MNESIA_BASE": str(folder / "mnesia"),
            "RABBITMQ_LOG_BASE": str(folder / "log"), "ERL_CRASH_DUMP": str(folder / "erl_crash.dump")}
        self.log = folder / "console.log"
        try:
            self.start()
        except BaseException:
            self.leave()
            raise

    def start(self):
        self.process = self.account.spawn([self.program], self.log, env=self.environment)
        eventually(self.answers, 60, 0.2, what=f"the start of {NAME}, see {self.log}")

    def answers(self):
        assert self.process.poll() is None, f"{NAME} ended, see {self.log}"
        return listening(self.port)

    def kill(self):
        """SIGKILL, to the shell script and the Erlang machine."""
        if self.process and self.process.poll() is None:
            os.killpg(self.process.pid, 9)
            self.process.wait(30)

    def leave(self):
        self.kill()
        self.services("ctl", "forget_cluster_node", NAME, check=False)
