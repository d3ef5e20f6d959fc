"""The Redis users of the Swarm stack and of the manual, as rules for ACL SETUSER. Every password is `secret`."""

import re

from .services import ROOT


def of_the_stack():
    """Maps each user of deploy/redis/redis.conf to its rules."""
    text = (ROOT / "deploy/redis/redis.conf").read_text()
    for name, value in re.findall(r'\{\{ (\$\w+) := "(.*)" \}\}', text):
        text = text.replace(f"{{{{ {name} }}}}", value)
    text = re.sub(r'\{\{ secret "\w+" \}\}', "secret", text)
    return {name: rules.split() for name, rules in re.findall(r"^user (\w+) (on .*)", text, re.M)}


def of_the_manual(prefix=""):
    """The rules of docs/security/permissions.md for a result backend in a cluster, with sessions."""
    page = (ROOT / "docs/security/permissions.md").read_text()
    rules = re.search(r"ACL SETUSER app (.*)", page)[1].split()
    if prefix:
        patterns = " ".join(re.findall(r"`(~\{?PREFIX.*?)`", page)).replace("PREFIX", prefix).split()
        return [*(rule for rule in rules if rule[0] not in "~&"), *patterns]
    patterns, others = re.search(r"Sessions also need `(.*?)`, and likewise for (.*?)\.", page).groups()
    for kind in "session:", *re.findall(r"`(.*?)`", others):
        rules += patterns.replace("session:", kind).split()
    return rules + re.search(r"Redis Cluster also needs\s+`(.*?)`", page)[1].split()
