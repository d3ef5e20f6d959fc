#!/bin/bash
# A Debian 13 in a folder, for debian13.py and scripts/install. To be run in a mount namespace of its own (unshare --mount): so
# no mount outlives what needs it, and whoever deletes the folder never meets one.
#   debian13.sh make ROOT MIRROR PACKAGE...                 makes it, with these packages
#   debian13.sh enter ROOT FOLDER USER:GROUP CWD COMMAND... becomes the command in it, which sees FOLDER where it is outside
set -euo pipefail
verb=$1 root=$2; shift 2

make_root() {
  local mirror=$1; shift
  export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
  umask 022
  # It starts no service, and installs everything in one pass.
  mmdebstrap --mode=root --variant=minbase --keyring=/usr/share/keyrings/debian-archive-keyring.gpg --include="$*" \
    --setup-hook='mkdir -p "$1/etc/postgresql-common"' \
    --setup-hook='echo "create_main_cluster = false" >"$1/etc/postgresql-common/createcluster.conf"' \
    --dpkgopt=force-confold --dpkgopt=force-unsafe-io trixie "$root" "$mirror"
  printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"             # nor do packages that are installed later
  chmod 755 "$root/usr/sbin/policy-rc.d"
  touch "$root/etc/hosts"
}

enter() {
  local folder=$1 user=$2 cwd=$3 path; shift 3
  # With the machine's accounts, files have the same owner inside and outside.
  for path in /dev /proc /tmp /etc/hosts /etc/passwd /etc/group "$folder"; do mount --rbind "$path" "$root$path"; done
  exec /usr/sbin/chroot --userspec="$user" --groups= "$root" env -C "$cwd" "$@"
}

case $verb in
  make) make_root "$@" ;;
  enter) enter "$@" ;;
esac
