package proxies

import (
	"os"
	"testing"
	"time"

	bootstrap "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"
	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	hcm "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	previoushosts "github.com/envoyproxy/go-control-plane/envoy/extensions/retry/host/previous_hosts/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"sigs.k8s.io/yaml"
)

// Debian has no Envoy to start, so its own types and rules read the file.
func TestEnvoy(t *testing.T) {
	text, err := os.ReadFile("envoy.yaml")
	if err != nil {
		t.Fatal(err)
	}
	object, err := yaml.YAMLToJSONStrict(text)
	if err != nil {
		t.Fatal(err)
	}
	var conf bootstrap.Bootstrap
	if err := protojson.Unmarshal(object, &conf); err != nil {
		t.Fatal(err)
	}
	if err := conf.ValidateAll(); err != nil {
		t.Error(err)
	}
	var manager hcm.HttpConnectionManager
	filter := conf.StaticResources.Listeners[0].FilterChains[0].Filters[0]
	if err := filter.GetTypedConfig().UnmarshalTo(&manager); err != nil {
		t.Fatal(err)
	}
	if err := manager.ValidateAll(); err != nil { // the rules of conf do not reach into a typed_config
		t.Error(err)
	}
	if manager.GetHttp2ProtocolOptions().GetAllowConnect() {
		t.Error("it offers WebSockets over HTTP/2, so a page cannot leave a silent connection")
	}

	relays := conf.StaticResources.Clusters[0]
	wantHealthChecks(t, relays)
	wantRetries(t, manager.GetRouteConfig().VirtualHosts[0].Routes[0].GetRoute().GetRetryPolicy(), relays)
}

// wantHealthChecks wants a draining relay to get no new requests after drain_delay, and to keep its streams.
func wantHealthChecks(t *testing.T, relays *cluster.Cluster) {
	const drainDelay = 5 * time.Second // as the file advises
	check := relays.HealthChecks[0]
	path := check.GetHttpHealthCheck().GetPath()
	port := relays.LoadAssignment.Endpoints[0].LbEndpoints[0].GetEndpoint().GetHealthCheckConfig().GetPortValue()
	if path != "/readyz" || port != 8081 {
		t.Errorf("it checks %q at port %d, want /readyz at the admin listener", path, port)
	}
	interval := check.Interval.AsDuration()
	if noticed := interval * time.Duration(check.UnhealthyThreshold.GetValue()); noticed >= drainDelay {
		t.Errorf("it notices a relay that stops after %v, want less than %v", noticed, drainDelay)
	}
	if got := check.NoTrafficInterval; got.AsDuration() != interval {
		t.Errorf("no_traffic_interval is %v, want %v", got, interval)
	}
	if got := relays.GetCommonLbConfig().GetHealthyPanicThreshold(); got == nil || got.Value != 0 {
		t.Errorf("healthy_panic_threshold is %v, want 0", got)
	}
	if relays.CloseConnectionsOnHostHealthFailure {
		t.Error("it closes the connections to a draining relay, which must move its viewers itself")
	}
}

// wantRetries wants a refused connection, and nothing else, to be retried at the other two of three relays.
func wantRetries(t *testing.T, policy *route.RetryPolicy, relays *cluster.Cluster) {
	if on, times := policy.GetRetryOn(), policy.GetNumRetries().GetValue(); on != "connect-failure" || times < 2 {
		t.Errorf("it retries %d times on %q, want twice on connect-failure", times, on)
	}
	predicates := policy.GetRetryHostPredicate()
	if len(predicates) != 1 || !predicates[0].GetTypedConfig().MessageIs(new(previoushosts.PreviousHostsPredicate)) {
		t.Errorf("retry_host_predicate is %v, want previous_hosts", predicates)
	}
	limits := relays.CircuitBreakers.Thresholds[0]
	if retries, pending := limits.MaxRetries.GetValue(), limits.MaxPendingRequests.GetValue(); retries < pending {
		t.Errorf("max_retries is %d, want as many as max_pending_requests, %d", retries, pending)
	}
}
