# The values of Chard's Helm chart. docs/operate/kubernetes.md explains them, and values.schema.json checks them.

# The content of queues.yaml. Put passwords in `defaults.secrets`, not here: everyone who can read pods can read this.
settings: {}
# Or the same as text, for example from `--set-file settingsText=queues.yaml`. Unlike `settings`, it keeps the order of keys.
settingsText: ""
# Or the name of your own ConfigMap with the key queues.yaml. Running pods apply a valid change without a rollout.
existingConfigMap: ""

# Options for every pod. You can set each of them again for a worker, a job, beat, relay, gateway, monitor, autoscaler or
# test. Maps are merged, and other values are replaced.
defaults:
  image:
    repository: chard
    tag: ""                     # default: the chart's appVersion
    digest: ""
    pullPolicy: IfNotPresent
  imagePullSecrets: []
  command: [chard]
  app: ""                       # the Python Celery app in the image, as in `chard -A proj`
  extraArgs: []
  # Variables whose values come from your Secrets, for example
  #   CELERY_BROKER_URL: {name: rabbitmq, key: url}
  # Each is mounted as a file, and the pod gets the variable CELERY_BROKER_URL_FILE.
  secrets: {}
  env: {}                       # NAME: value, or NAME: {valueFrom: ...}
  envFrom: []
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 1Gi}       # a Python worker sizes its pool to the limits, and stays below this one
  serviceAccountName: ""        # default: an account of the chart
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  affinity: {}
  tolerations: []
  priorityClassName: ""
  spreadOver: [kubernetes.io/hostname, topology.kubernetes.io/zone]
  maxUnavailable: 1             # of each PodDisruptionBudget
  minReadySeconds: 5
  progressDeadlineSeconds: 600  # also the time that a pod has to start, including the import of a Python app
  volumes: []
  volumeMounts: []
  # These two meet the `restricted` Pod Security Standard. On OpenShift, IDs that are 10001 are left for it to assign.
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    seccompProfile: {type: RuntimeDefault}
  securityContext:
    readOnlyRootFilesystem: true
    allowPrivilegeEscalation: false
    capabilities: {drop: [ALL]}

# One Deployment for each entry. Without any, there is one named `default` that consumes all queues.
# Write an entry without options as `mail: {}`. Helm removes an entry that has no value.
#
#   mail:
#     queues: [mail]            # default: all
#     replicas: 2
#     concurrency: 8            # default: each queue's own; with `app`, as many children as fit `resources.limits`
#     gracePeriod: 60           # seconds; default: settings.worker.grace_period, or else 30 days with `app` and 60 without
#     autoscale: {min: 0, max: 10}          # the rules of `chard autoscale`, instead of `replicas`
#     scaledExternally: false               # true if KEDA or an HPA sets the replicas
#     canary: {replicas: 1, image: {tag: "2.0"}}
workers: {}

# `replicas` is 2 by default. It is 1 where beat may have no lock: see docs/operate/kubernetes.md.
beat:
  enabled: false

relay:
  enabled: false
  replicas: 2

# It runs if this is true, or if a worker has `autoscale`.
autoscaler:
  enabled: false
  replicas: 2

gateway:
  enabled: false
  replicas: 2
  drainDelay: 5                 # seconds in which a stopping pod still accepts requests
  service: {type: ClusterIP, port: 8080, annotations: {}}
  ingress: {enabled: false, className: "", host: "", tlsSecret: "", annotations: {}}

monitor:
  enabled: false
  # Unless you set settings.monitor.access, the user `admin` can log in. This Secret has its `password` and the
  # `session-key`. By default, the chart generates it.
  adminSecret: ""
  existingClaim: ""             # a PersistentVolumeClaim for the history; without one, a restart empties it
  service: {type: ClusterIP, port: 5555, annotations: {}}
  ingress: {enabled: false, className: "", host: "", tlsSecret: "", annotations: {}}

# Jobs run at installation, and whenever their image or settings change. Add your own, for example
#   django: {command: [python, manage.py, migrate], app: ""}
jobs:
  topology: {enabled: true, args: [topology, apply]}
  shards: {args: [shards, migrate]}     # enabled if the settings have `shards`
  outbox: {args: [relay, install]}      # enabled with the relay

# `helm test` sends this task to each Deployment's first queue and waits for the result.
test:
  task: system.health.ping
  timeout: 120

# The certificate for outgoing connections and for the pods' own ports.
tls:
  existingSecret: ""            # with the keys tls.crt, tls.key and ca.crt
  certManager:
    enabled: false
    issuerRef: {}               # for example {name: internal-ca, kind: ClusterIssuer}
    duration: 2160h
    dnsNames: []                # in addition to the names of the Services
  trustCA: true                 # trust ca.crt instead of the system's CAs
  serve: true                   # serve HTTPS on the gateway, monitor and health ports
  requireClientCertificate: false

signing:
  existingSecret: ""            # with the keys tls.key (RSA) and tls.crt, and a key NAME.pem for each trusted signer
  mode: required

encryption:
  existingSecret: ""            # with the key `keys`

networkPolicy:
  enabled: true
  # The peers that may connect, as in a NetworkPolicy's `from`. An empty list allows all peers on that one port.
  gatewayFrom: []
  monitorFrom: []
  metricsFrom: []
  # Egress rules. If there are any, pods can reach only these, DNS and the trial servers.
  egress: []

# These need the Prometheus Operator.
serviceMonitor: {enabled: false, interval: 30s, labels: {}}
prometheusRule: {enabled: false, labels: {}}

# Single-node servers without TLS. They lose their data when their pods are deleted, so do not use them in production.
trial:
  enabled: false
  broker: rabbitmq              # or redis, which then is both the broker and the result backend
  password: ""                  # default: generated at installation. Set it for Argo CD: 12 or more letters and digits
  images:
    rabbitmq: rabbitmq:4.2-management
    redis: redis:7
    postgres: postgres:15
  nodeSelector: {}
