# shellcheck shell=bash
# Starts and stops the test cluster's hosts. Sourced by scripts/kube.
#
# The control plane and each node are a host: an init process with its own network, mount, PID, IPC, UTS and cgroup namespaces.
# A bridge in the control plane's host connects them. No host has a default route or a link to the machine's network.
# When a host's init process exits, the kernel removes its processes, mounts, links and firewall rules.

started_at() { sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | awk '$1 != "Z" { print $20 }'; }

# Prints the PID of a host's init process. Fails if it has exited, even if the PID has been reused.
pid_of() {
    local pid start
    [[ -s $STATE/$1/pid ]] && read -r pid start <"$STATE/$1/pid" && [[ $(started_at "$pid") == "$start" ]] && echo "$pid"
}
is_up() { pid_of "$1" >/dev/null; }

# on HOST COMMAND...
on() {
    local pid
    pid=$(pid_of "$1") || fail "$1 is not running"
    nsenter --target "$pid" --net --mount --pid --uts --ipc --cgroup env -i "PATH=$PATH" "${@:2}"
}

# The cluster gets a subtree below the caller's cgroup in each hierarchy, so the caller's limits apply to it.
plan_cgroups() {
    local name controllers own
    name=kube-$(cksum <<<"$DIR" | cut -d' ' -f1)
    while IFS=: read -r _ controllers own; do
        controllers=${controllers#name=}
        [[ -d /sys/fs/cgroup/${controllers:=unified} ]] && echo "/sys/fs/cgroup/$controllers${own%/}/$name"
    done </proc/self/cgroup >"$STATE/cgroups" || true
}

join_cgroups() {
    local tree group
    while read -r tree; do
        for group in "$tree" "$tree/$1"; do
            [[ -d $group ]] && continue
            mkdir "$group"
            if [[ -f $group/cpuset.cpus ]]; then        # a new cpuset has no CPUs and rejects processes
                cat "$group/../cpuset.cpus" >"$group/cpuset.cpus"
                cat "$group/../cpuset.mems" >"$group/cpuset.mems"
            fi
        done
        # By default, the scheduler gives a whole cgroup the CPU share of one process.
        [[ ! -f $tree/cpu.shares ]] || echo 4096 >"$tree/cpu.shares"
        echo "$BASHPID" >"$tree/$1/cgroup.procs"
    done <"$STATE/cgroups"
}

start_host() {
    local host=$STATE/$1
    mkdir -p "$host"/{logs,lib,log}
    rm -f "$host"/{pid,ready}
    (
        join_cgroups "$1"
        exec env -i "PATH=$PATH" "KUBE_DIR=$DIR" setsid unshare --net --mount --pid --uts --ipc --cgroup --fork \
            catatonit -- "$SELF" _host "$1"
    ) </dev/null >>"$host/logs/host.log" 2>&1 &
    wait_for 60 "the host $1 has started" test -e "$host/ready"
}

remove_cgroups() { [[ ! -d $1 ]] || find "$1" -depth -type d -exec rmdir {} +; }

end_hosts() {
    local host pid tree
    for host in "$STATE"/node? "$STATE/control"; do
        pid=$(pid_of "${host##*/}") || continue
        kill -KILL "$pid"
        wait_for 60 "${host##*/} has stopped" test ! -e "/proc/$pid"
    done
    while read -r tree; do wait_for 60 "$tree is removed" remove_cgroups "$tree"; done <"$STATE/cgroups"
}
