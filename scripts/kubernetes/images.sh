# shellcheck shell=bash
# Imports images into the test cluster's nodes. Sourced by scripts/kube.

# pack ROOT NAME:TAG ARCHIVE [ENTRYPOINT as JSON]: writes a one-layer image in the format of `docker save`.
pack() {
    local work digest
    work=$(mktemp -d -p "$STATE")
    tar -C "$1" --numeric-owner -cf "$work/layer.tar" .
    digest=$(sha256sum <"$work/layer.tar" | cut -d' ' -f1)
    cat >"$work/config.json" <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["sha256:$digest"]},
 "config": {"Env": ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"], "Entrypoint": ${4:-null}}}
END
    echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$2\"], \"Layers\": [\"layer.tar\"]}]" >"$work/manifest.json"
    tar -C "$work" -cf "$3" manifest.json config.json layer.tar
    rm -r "$work"
}

# `pause` holds a pod's namespaces; `busybox` is for trying things out.
make_first_images() {
    local root=$STATE/root applet
    install -D "$(command -v catatonit)" "$root/pause"
    pack "$root" pause:latest "$STATE/images/0-pause.tar" '["/pause", "-P"]'
    rm "$root/pause"
    install -D "$(command -v busybox)" "$root/bin/busybox"
    install -d -m 1777 "$root/tmp"
    for applet in $(busybox --list); do [[ -e $root/bin/$applet ]] || ln -s busybox "$root/bin/$applet"; done
    pack "$root" busybox:latest "$STATE/images/0-busybox.tar"
    rm -r "$root"
}

# load NODE ARCHIVE: imports it once. A node keeps its images across restarts.
load() {
    local mark=$STATE/$1/loaded-${2##*/}
    [[ -e $mark ]] || { on "$1" ctr --namespace k8s.io images import "$2" >/dev/null && touch "$mark"; }
}

# The archive is kept for nodes that are added later.
import() {
    local source=${1:?import needs a folder or an archive} name archive node
    is_up node1 || fail "the cluster is not up"
    archive=$STATE/images/$(date +%s%N).tar
    if [[ -d $source ]]; then
        name=${2:-$(basename "$(realpath "$source")")}
        [[ $name == *:* ]] || name+=:latest
        [[ $name =~ ^[a-z0-9][a-z0-9._/-]*:[A-Za-z0-9_][A-Za-z0-9._-]*$ ]] || fail "'$name' is not a valid image name"
        pack "$source" "$name" "$archive"
    else
        [[ -f $source ]] || fail "$source is neither a folder nor an archive"
        cp "$source" "$archive"
    fi
    for node in "$STATE"/node?; do
        ! is_up "${node##*/}" || load "${node##*/}" "$archive" || { rm "$archive"; fail "$source could not be imported"; }
    done
}
