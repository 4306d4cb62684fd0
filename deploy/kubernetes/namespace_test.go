package kubernetes

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	kubeContext = flag.String("context", "", "the kubeconfig context of the cluster; there is no default")
	image       = flag.String("image", "", "this checkout's image, as the cluster pulls it")
	oldImage    = flag.String("old-image", "", "the image of release 0.7.0")
	hostNetwork = flag.Bool("host-network", false, "run the clients in their node's network, where pods cannot reach Services")
	kubectl     = flag.String("kubectl", "kubectl", "the command, perhaps of several words")
	helm        = flag.String("helm", "helm", "the command, perhaps of several words")
)

const (
	patience  = 5 * time.Minute // for one step; it asserts nothing
	relayPods = "--selector=app.kubernetes.io/instance=relay"
)

// A namespace is created for one test, and deleted after it. Nothing outside it is touched.
type namespace struct {
	t     *testing.T
	name  string
	token string // for publishing
}

func emptyNamespace(t *testing.T) *namespace {
	if *kubeContext == "" {
		t.Skip(`needs a cluster: see "make kubernetes"`)
	}
	if *image == "" {
		t.Fatal("-context needs -image")
	}
	n := &namespace{t: t, name: "freshet-test-" + strings.ToLower(rand.Text()[:8]), token: rand.Text()}
	n.kubectl("create", "namespace", n.name)
	t.Logf("namespace %s in context %s", n.name, *kubeContext)
	t.Cleanup(func() {
		if t.Failed() {
			for _, args := range [][]string{
				{"get", "pods,persistentvolumeclaims", "-o=wide"},
				{"get", "events", "--field-selector=type=Warning"},
				{"logs", relayPods, "--prefix", "--tail=40"},
			} {
				out, _ := n.try(*kubectl, args...)
				t.Log(out)
			}
		}
		n.kubectl("delete", "namespace", n.name)
	})
	return n
}

// newNamespace returns a namespace with the Secret that the chart needs.
func newNamespace(t *testing.T) *namespace {
	n := emptyNamespace(t)
	key := make([]byte, 32)
	rand.Read(key)
	n.kubectl("create", "secret", "generic", "freshet",
		"--from-literal=FRESHET_CLUSTER_KEY="+base64.StdEncoding.EncodeToString(key),
		"--from-literal=FRESHET_LISTEN_ADMIN_TOKEN="+rand.Text(),
		"--from-literal=FRESHET_PUBLISH_TOKENS="+n.token)
	return n
}

// command calls kubectl or helm, and always names the context and the namespace.
func (n *namespace) command(ctx context.Context, tool string, args ...string) *exec.Cmd {
	contextFlag := "--context="
	if tool == *helm {
		contextFlag = "--kube-context="
	}
	words := slices.Concat(strings.Fields(tool), []string{contextFlag + *kubeContext, "--namespace=" + n.name}, args)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.WaitDelay = time.Second // a wrapper's child may keep the output open
	return cmd
}

// try returns a command's standard output, and after a failure its standard error too.
func (n *namespace) try(tool string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience+time.Minute)
	defer cancel()
	out, err := n.command(ctx, tool, args...).Output()
	if exit, ok := err.(*exec.ExitError); ok {
		out = append(out, exit.Stderr...)
	}
	return string(out), err
}

func (n *namespace) kubectl(args ...string) string {
	n.t.Helper()
	out, err := n.try(*kubectl, args...)
	if err != nil {
		n.t.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func (n *namespace) await(what string, done func() bool) {
	n.t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			n.t.Fatalf("not within %v: %s", patience, what)
		}
	}
}

// keeps checks that change neither replaces nor deletes the relays' objects of these kinds.
func (n *namespace) keeps(kinds string, change func()) {
	n.t.Helper()
	list := func() []string {
		const each = `{.kind}/{.metadata.name}/{.metadata.uid}/{.metadata.deletionTimestamp}`
		return strings.Fields(n.kubectl("get", kinds, relayPods, `-o=jsonpath={range .items[*]}`+each+`{"\n"}{end}`))
	}
	before := list()
	if len(before) == 0 {
		n.t.Fatalf("there are no %s", kinds)
	}
	change()
	after := list()
	for _, object := range before {
		if !slices.Contains(after, object) {
			n.t.Fatalf("%s is gone; there are %q", object, after)
		}
	}
}

// exportChart returns a folder with the chart of a commit; "" = of the working tree. Everybody can
// read it, because helm may run as another user.
func exportChart(t *testing.T, commit string) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "freshet-chart")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	source := "tar -c"
	if commit != "" {
		source = "git archive " + commit
	}
	// The chart has links into deploy/monitoring.
	cmd := exec.Command("sh", "-c", source+` deploy/helm deploy/monitoring | tar -x -C "$0" && chmod -R a+rX "$0"`, dir)
	cmd.Dir = "../.."
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", source, err, out)
	}
	return filepath.Join(dir, "deploy", "helm", "freshet")
}
