# The parts of the trial servers' containers that differ. templates/trial.yaml adds the rest.
rabbitmq:
  ports: [{name: amqp, containerPort: 5672}, {name: management, containerPort: 15672}]
  env:
    - {name: RABBITMQ_CONFIG_FILE, value: /settings/rabbitmq.conf}
    - {name: RABBITMQ_ENABLED_PLUGINS_FILE, value: /settings/enabled_plugins}
    - {name: RABBITMQ_NODENAME, value: rabbit@localhost}
    # Erlang sizes its tables by the open-file limit, which some container runtimes set to a billion.
    - {name: ERL_MAX_PORTS, value: "65536"}
    - {name: RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS, value: "+S 2:2 +sbwt none +sbwtdcpu none +sbwtdio none"}
  resources: {requests: {cpu: 200m, memory: 256Mi}, limits: {memory: 1Gi}}
  volumeMounts: [{name: data, mountPath: /var/lib/rabbitmq}, {name: settings, mountPath: /settings}]
redis:
  args: [redis-server, /settings/redis.conf]
  ports: [{name: redis, containerPort: 6379}]
  resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 512Mi}}
  volumeMounts: [{name: data, mountPath: /data}, {name: settings, mountPath: /settings}]
postgres:
  ports: [{name: postgres, containerPort: 5432}]
  env:
    - {name: POSTGRES_USER, value: chard}
    - {name: POSTGRES_PASSWORD_FILE, value: /settings/password}
    - {name: PGDATA, value: /var/lib/postgresql/data/chard}
  resources: {requests: {cpu: 50m, memory: 128Mi}, limits: {memory: 512Mi}}
  volumeMounts: [{name: data, mountPath: /var/lib/postgresql/data}, {name: settings, mountPath: /settings}]
