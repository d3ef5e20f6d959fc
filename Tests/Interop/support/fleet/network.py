"""Links between workers and servers that can fail: the proxies of scripts/fault_proxy.py, on a thread."""

import asyncio
import threading
from collections import defaultdict
from urllib.parse import urlsplit

from fault_proxy import Proxy


class Network:
    def __init__(self):
        self.loop = asyncio.new_event_loop()
        self.links = defaultdict(dict)
        #: The faults of links that are created from now on.
        self.default = {}
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def link(self, worker, server, url):
        """Returns the URL through which this worker reaches the server."""
        parts = urlsplit(url)
        proxy = self.links[worker][server] = Proxy(0, parts.hostname, parts.port)
        self._call(proxy.change(self.default))
        return url.replace(f":{parts.port}/", f":{proxy.listen}/", 1)

    def change(self, workers, server=None, **faults):
        """Changes their links to one server, or to all."""
        for worker in workers:
            for name, proxy in self.links[worker].items():
                if server in (None, name):
                    self._call(proxy.change(faults))

    def _call(self, coroutine):
        asyncio.run_coroutine_threadsafe(coroutine, self.loop).result()
