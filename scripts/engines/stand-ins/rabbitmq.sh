#!/bin/sh
set -eu
# The official image refuses these, too; a stack that needs them must not pass here.
for name in RABBITMQ_DEFAULT_USER_FILE RABBITMQ_DEFAULT_PASS_FILE RABBITMQ_VM_MEMORY_HIGH_WATERMARK; do
  if printenv "$name" >/dev/null; then echo "error: $name is no longer supported; use rabbitmq.conf" >&2; exit 1; fi
done
[ "$1" = rabbitmq-server ] || exec "$@"
[ "$(id -u)" = 0 ] || exec "$@"
find /var/lib/rabbitmq ! -user rabbitmq -exec chown rabbitmq {} +
exec setpriv --reuid=rabbitmq --regid=rabbitmq --init-groups "$@"
