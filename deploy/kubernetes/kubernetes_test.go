// Package kubernetes operates the Helm chart on a real cluster, while viewers check every event.
//
// "make kubernetes" runs it; without -context it is skipped. It needs only kubectl and helm: the
// publisher and the viewers run in a pod, and reach the relays through their Service.
package kubernetes

import (
	"fmt"
	"strings"
	"testing"
)

// previousRelease is the commit of the last release.
const previousRelease = "ec506c7b"

func TestOperations(t *testing.T) {
	n := newNamespace(t)
	r := &release{namespace: n, chart: exportChart(t, ""), image: *image}
	r.apply("requireAdminToken=true")
	traffic := startTraffic(n)

	traffic.during("install", func() {
		n.kubectl("exec", "relay-0", "--", "/freshet", "reload")
		out, err := n.try(*kubectl, "exec", clientPod, "--", "/freshet", "reload", "-admin", "http://relay-peers:8081")
		if err == nil || !strings.Contains(out, "admin_token") {
			t.Fatalf("a reload without the admin token: %v\n%s", err, out)
		}
	})
	traffic.during("restart of all", r.restartAll)
	traffic.during("scaling to 5", func() {
		n.keeps("pods", func() { r.apply("replicas=5") })
		r.awaitRelays(5)
	})
	traffic.during("turning on autoscaling", func() {
		n.keeps("pods,persistentvolumeclaims", func() { r.apply("autoscaling.enabled=true") })
		r.awaitRelays(5)
	})
	traffic.during("changing history.size", func() {
		const change = "history.size=3Gi"
		version := func() string {
			return n.kubectl("get", "configmap", "relay", "-o=jsonpath={.metadata.resourceVersion}")
		}
		before := version()
		out, err := r.tryApply(change, "config.retry=1s")
		if err == nil || !strings.Contains(out, "--cascade=orphan") || version() != before {
			t.Fatalf("want advice, and an unchanged ConfigMap: %v\n%s", err, out)
		}
		n.keeps("pods,persistentvolumeclaims", func() {
			n.kubectl("delete", "statefulset", "relay", "--cascade=orphan")
			r.apply(change)
		})
		r.awaitRelays(5)
	})
	traffic.during("scaling to 1", func() {
		r.apply("autoscaling.enabled=false", "replicas=1")
		r.awaitRelays(1)
	})
	traffic.during("restart of the only relay", r.restartAll)
	traffic.during("scaling to 3", func() {
		r.apply("replicas=3")
		r.awaitRelays(3)
	})
	// Last: a recreated StatefulSet lacks the annotation that this adds, and so would replace its pods.
	traffic.during("rolling restart", r.restartInTurn)
	traffic.finish()
}

func TestUpgrade(t *testing.T) {
	n := newNamespace(t)
	r := &release{namespace: n, chart: exportChart(t, previousRelease), image: *oldImage}
	if r.image == "" {
		t.Log("OLD_IMAGE is not set: this upgrades the chart of 0.7.0, but not its relays")
		r.image = *image
	}
	r.apply()
	traffic := startTraffic(n)
	traffic.during("upgrade from 0.7.0", func() {
		r.chart, r.image = exportChart(t, ""), *image
		r.apply("requireAdminToken=true")
		r.awaitRelays(3)
	})
	traffic.during("restart of all", r.restartAll)
	traffic.finish()
}

// A release is the chart, installed as "relay".
type release struct {
	*namespace
	chart, image string
	values       []string // of all calls of apply; later ones win
}

// apply installs or upgrades the release with these further values, and waits for its pods.
func (r *release) apply(values ...string) {
	r.t.Helper()
	if out, err := r.tryApply(values...); err != nil {
		r.t.Fatalf("helm upgrade with %q: %v\n%s", values, err, out)
	}
	r.values = append(r.values, values...)
	r.awaitRollout()
}

func (r *release) tryApply(values ...string) (string, error) {
	args := append([]string{"upgrade", "--install", "relay", r.chart}, testValues(r.image)...)
	for _, value := range append(r.values, values...) {
		args = append(args, "--set="+value)
	}
	return r.try(*helm, args...)
}

// testValues returns Helm's flags for small relays of this image, without a public load balancer.
func testValues(image string) []string {
	repository, tag := image, "latest"
	if i := strings.LastIndexAny(image, ":/"); i >= 0 && image[i] == ':' {
		repository, tag = image[:i], image[i+1:]
	}
	return []string{
		"--set-string=image.repository=" + repository + ",image.tag=" + tag,
		"--set=service.type=ClusterIP,resources.requests.cpu=50m,resources.requests.memory=128Mi",
		"--set=config.drain=10s,config.drain_delay=3s,config.topics.events=100000",
	}
}

func (r *release) awaitRollout() {
	r.t.Helper()
	r.kubectl("rollout", "status", "statefulset/relay", "--timeout="+patience.String())
}

// awaitRelays waits until there are exactly so many pods, all ready.
func (r *release) awaitRelays(count int) {
	r.t.Helper()
	r.await(fmt.Sprint(count, " ready relays"), func() bool {
		ready := r.kubectl("get", "pods", relayPods, `-o=jsonpath={range .items[*]}{.status.containerStatuses[0].ready},{end}`)
		return ready == strings.Repeat("true,", count)
	})
}

func (r *release) restartInTurn() {
	r.kubectl("rollout", "restart", "statefulset/relay")
	r.awaitRollout()
}

func (r *release) restartAll() {
	count := len(strings.Fields(r.kubectl("get", "pods", relayPods, "-o=name")))
	r.kubectl("delete", "pods", relayPods)
	r.awaitRelays(count)
}
