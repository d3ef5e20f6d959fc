# shellcheck shell=bash
# Runs inside a host: isolates it, then starts the control plane or a node. Sourced by scripts/kube.

host_main() {
    local name=$1 host=$STATE/$1 pid
    [[ $PPID == 1 && $$ == 2 ]] || fail "_host is an internal command"
    read -r _ _ _ pid _ </proc/self/stat        # /proc is still the machine's, so this is init's PID outside the namespace
    echo "$pid $(started_at "$pid")" >"$host/pid"
    host_seal "$name"
    touch "$host/ready"
    until [[ -e /run/connected ]]; do sleep 0.1; done
    if [[ $name == control ]]; then host_control; else host_node "$name"; fi
    wait
}

# Hides the machine's sockets and other cgroups, and makes its kernel settings read-only.
host_seal() {
    local host=$STATE/$1 hierarchies point type options setting
    hierarchies=$(awk '$3 ~ /^cgroup/ && $2 ~ "^/sys/fs/cgroup/" { print $2, $3, $4 }' /proc/self/mounts)
    mount -t proc proc /proc
    echo "$1" >/proc/sys/kernel/hostname
    mount -t tmpfs -o mode=755 run /run
    mount --bind "$host/lib" /var/lib
    mount --bind "$host/log" /var/log
    echo "nameserver $NET.1" >/run/resolv.conf
    mount --bind /run/resolv.conf /etc/resolv.conf

    umount --recursive --lazy /sys
    mount -t sysfs -o ro sysfs /sys
    mount -t tmpfs -o mode=755 cgroups /sys/fs/cgroup
    while read -r point type options; do        # in a cgroup namespace, the mount's root is the host's subtree
        mkdir "$point"
        mount -t "$type" -o "$options" "$type" "$point"
    done <<<"$hierarchies"

    # /proc/sys/net belongs to the network namespace; the rest is the machine's.
    mount --bind /proc/sys/net /proc/sys/net
    mount --rbind /proc/sys /proc/sys
    mount -o remount,bind,ro /proc/sys
    # The kubelet tries to change these settings unless they have these values, so plain files stand in for them.
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        echo "${setting#*=}" >"/run/${setting##*/}"
        mount --bind "/run/${setting##*/}" "/proc/sys/${setting%=*}"
    done
    mount --make-rshared /      # shared with the pods only: `unshare` has detached the mounts from the machine
    ip link set lo up
}

# host_keep NAME COMMAND...: runs the command in the background and restarts it when it exits.
host_keep() {
    while true; do "${@:2}" || true; sleep 2; done >>"$STATE/$(</proc/sys/kernel/hostname)/logs/$1.log" 2>&1 &
}

host_control() {
    host_keep etcd etcd --data-dir /var/lib/etcd --logger zap --log-level warn \
        --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
        --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls http://127.0.0.1:2380 \
        --initial-cluster default=http://127.0.0.1:2380
    host_keep apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$NET.1" --bind-address "$NET.1" \
        --service-cluster-ip-range "$SERVICES" --authorization-mode Node,RBAC --enable-admission-plugins NodeRestriction \
        --client-ca-file "$KEYS/ca.crt" --tls-cert-file "$KEYS/api.crt" --tls-private-key-file "$KEYS/api.key" \
        --kubelet-certificate-authority "$KEYS/ca.crt" --kubelet-preferred-address-types InternalIP \
        --kubelet-client-certificate "$KEYS/admin.crt" --kubelet-client-key "$KEYS/admin.key" \
        --service-account-issuer https://kubernetes.default.svc.cluster.local \
        --service-account-key-file "$KEYS/tokens.key" --service-account-signing-key-file "$KEYS/tokens.key" \
        --enable-aggregator-routing --requestheader-client-ca-file "$KEYS/front-ca.crt" --requestheader-allowed-names front \
        --requestheader-username-headers X-Remote-User --requestheader-group-headers X-Remote-Group \
        --requestheader-extra-headers-prefix X-Remote-Extra- \
        --proxy-client-cert-file "$KEYS/front.crt" --proxy-client-key-file "$KEYS/front.key"
    until kubectl --kubeconfig "$KEYS/admin.conf" --cache-dir /run/cache get --raw /readyz >/dev/null 2>&1; do sleep 1; done
    host_keep controllers kube-controller-manager --kubeconfig "$KEYS/controllers.conf" --leader-elect=false --secure-port 0 \
        --use-service-account-credentials --service-account-private-key-file "$KEYS/tokens.key" --root-ca-file "$KEYS/ca.crt" \
        --flex-volume-plugin-dir /var/lib/volume-plugins
    host_keep scheduler kube-scheduler --kubeconfig "$KEYS/scheduler.conf" --leader-elect=false --secure-port 0
    # CoreDNS runs here and not in a pod, so a drain does not affect it. It resolves only names in the cluster.
    cat >/run/Corefile <<END
.:53 {
    bind $NET.1
    errors
    kubernetes cluster.local in-addr.arpa {
        kubeconfig $KEYS/admin.conf test
        pods insecure
    }
}
END
    host_keep coredns coredns -conf /run/Corefile
}

host_node() {
    local number=${1#node}
    echo 1 >/proc/sys/net/ipv4/ip_forward
    echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
    mkdir -p /run/cni.d
    cat >/run/cni.d/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "pods", "isDefaultGateway": true, "hairpinMode": true,
   "ipam": {"type": "host-local", "dataDir": "/run/cni-addresses", "subnet": "$PODS.$number.0/24"}},
  {"type": "portmap", "capabilities": {"portMappings": true}}]}
END
    # Lowering an OOM score needs CAP_SYS_RESOURCE, so containerd, the kubelet and kube-proxy keep theirs.
    cat >/run/containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "pause:latest"
  restrict_oom_score_adj = true
  cni = { bin_dir = "/usr/lib/cni", conf_dir = "/run/cni.d" }
END
    cat >/run/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {x509: {clientCAFile: $KEYS/ca.crt}}
tlsCertFile: $KEYS/$1.crt
tlsPrivateKeyFile: $KEYS/$1.key
clusterDNS: [$NET.1]
clusterDomain: cluster.local
resolvConf: ""
cgroupDriver: cgroupfs
protectKernelDefaults: true
failSwapOn: false
oomScoreAdj: $(</proc/self/oom_score_adj)
maxOpenFiles: $(ulimit -Hn)
volumePluginDir: /var/lib/volume-plugins
# There is no registry, so an image that was garbage-collected could not be pulled again.
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
# A changed ConfigMap or Secret arrives within this time; the default is a minute.
syncFrequency: 10s
END
    host_keep containerd containerd --config /run/containerd.toml
    until [[ -S /run/containerd/containerd.sock ]]; do sleep 0.2; done
    host_keep kubelet kubelet --config /run/kubelet.yaml --kubeconfig "$KEYS/$1.conf" --node-ip "$NET.1$number"
    # The zeros keep the machine's conntrack settings.
    host_keep proxy kube-proxy --kubeconfig "$KEYS/proxy.conf" --proxy-mode iptables --cluster-cidr "$PODS.0.0/16" \
        --oom-score-adj "$(</proc/self/oom_score_adj)" \
        --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}
