# Relays. Two lose nothing when one dies; three also lose nothing while one is being restarted.
replicas: 3

image:
  repository: freshet
  tag: latest
  pullPolicy: IfNotPresent

# The name of a Secret whose keys are variables of the relays. FRESHET_CLUSTER_KEY must be in it ("freshet key" prints one),
# and FRESHET_PUBLISH_TOKENS, or nobody can publish.
secret: freshet

# freshet.yaml, as "freshet config" prints it. The chart sets the addresses, the certificate and how relays find one another.
# Unless you set cluster.label, a fresh install gets NAMESPACE/RELEASE and an upgrade keeps its label.
# A change restarts the relays, one after another.
config:
  drain: 30s        # the pods' grace period follows from these two
  drain_delay: 10s  # so long load balancers may need to notice that a relay stops
  log:
    format: json

# The name of a Secret with tls.crt and tls.key. With it the relays speak TLS, HTTP/2 and HTTP/3 on port 443; without, HTTP on port 80.
tls: ""

# A disk for each relay, so that the relays know their topics again after all of them were stopped. It needs four times config.limits.memory, which
# is 256MiB unless you set it. size: "" is for none: then relays can move to any zone, and a cluster that is stopped as a whole forgets.
history:
  size: 2Gi
  storageClass: ""  # the default one

service:
  type: ""          # "": as installed; at first LoadBalancer, or ClusterIP with httpRoute
  udp: auto         # true, false: the port for HTTP/3, with tls. auto: unless config.listen.http3 is off; an installed one stays
  annotations: {}

# For a gateway that ends TLS before the relays. Name the gateway's network in config.listen.proxies.
httpRoute:
  enabled: false
  parentRefs: []    # [{name: public, namespace: gateways}]
  hostnames: []     # [events.example.com]

# A core carries some 100,000 deliveries a second to viewers with a connection each. The limit of memory is what bounds viewers: see sizing.md.
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}

# More relays when there are more viewers than this for each. Needs an adapter that serves Prometheus' metrics to Kubernetes.
# A relay of 2 GiB lets in 14,700 connections unless you set config.limits.connections: see sizing.md. New relays get viewers from the others within some minutes.
autoscaling:
  enabled: false
  min: 3
  max: 12
  viewers: 10000

# Who may reach the admin listener, as peers of a NetworkPolicy. The default is every pod of the cluster.
# Besides metrics and health it serves revocation, reload and profiles: narrow this, or set listen.admin_token.
networkPolicy:
  enabled: true
  metricsFrom: [{namespaceSelector: {}}]

# A ServiceMonitor, the alerts, and the dashboard as a ConfigMap that Grafana's sidecar finds. Needs the Prometheus operator.
monitoring:
  enabled: false
  labels: {}        # that your Prometheus selects by, such as {release: prometheus}

nodeSelector: {}
tolerations: []
