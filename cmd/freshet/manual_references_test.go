package main

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// namedByReleases is what the messages, alerts, charts, unit files, configuration files, clients and
// READMEs of releases 0.1.0 to 0.7.0 name. They stay installed, so never remove a line.
var namedByReleases = []string{
	"cmd/freshet/internal/conform/README.md#testing-a-client",
	"cmd/freshet/internal/conform/README.md#the-delta-format",
	"deploy/README.md",
	"deploy/kubernetes/README.md",
	"docs/guides/apps.md",
	"docs/guides/cdn.md",
	"docs/guides/llm-responses.md",
	"docs/guides/react.md",
	"docs/operations/deployment.md",
	"docs/operations/deployment.md#in-a-container",
	"docs/operations/kubernetes.md",
	"docs/operations/mirrors.md",
	"docs/operations/monitoring.md",
	"docs/operations/proxies.md",
	"docs/operations/regions.md",
	"docs/operations/runbook.md",
	"docs/operations/troubleshooting.md",
	"docs/operations/upgrading.md#compatibility",
	"docs/performance.md",
	"docs/reference/admin.md",
	"docs/reference/app-clients.md",
	"docs/reference/deltas.md",
	"docs/reference/edge-cases.md",
	"docs/reference/guarantees.md",
	"docs/reference/http-api.md",
	"docs/reference/limits.md",
	"docs/reference/publishers.md",
	"docs/reference/script.md",
	"docs/reference/websocket.md",
	"docs/reference/writing-a-client.md#testing-a-client",
	"docs/three-relays.md",
	"kubernetes.md",
	"runbook.md#freshetcertificateexpires",
	"runbook.md#freshetcertificatereloadfailed",
	"runbook.md#freshetclusterdivided",
	"runbook.md#freshetclusterdown",
	"runbook.md#freshetdeliverieslate",
	"runbook.md#fresheteventslate",
	"runbook.md#freshetfeedbehind",
	"runbook.md#freshetfeeddown",
	"runbook.md#freshetfeedsdiffer",
	"runbook.md#freshetfeedsilent",
	"runbook.md#freshethistorynotwritten",
	"runbook.md#freshetmajoritylost",
	"runbook.md#freshetmirrorcutoff",
	"runbook.md#freshetmirrortopicsdisconnected",
	"runbook.md#freshetnearlyfull",
	"runbook.md#freshetoriginlate",
	"runbook.md#freshetpublishingfails",
	"runbook.md#freshetrelaybehind",
	"runbook.md#freshetrelaynotready",
	"runbook.md#freshetreloadfailed",
	"runbook.md#freshetsettingsdiffer",
	"runbook.md#freshetstateloseskeys",
	"runbook.md#freshettakeoversrepeat",
	"runbook.md#freshettopicsatrisk",
	"runbook.md#freshettopicspartial",
	"runbook.md#freshetviewbehind",
	"runbook.md#freshetviewersmissevents",
	"runbook.md#freshetviewersturnedaway",
	"runbook.md#freshetviewlosesevents",
	"sizing.md",
}

// upgradingAnchors are the headings that released manuals link to, and that apply to every release.
var upgradingAnchors = []string{
	"upgrading-older.md#rolling-back",
	"upgrading-older.md#unsafe-with-an-older-release",
	"upgrading-older.md#while-releases-are-mixed",
	"upgrading.md#a-cluster",
	"upgrading.md#a-single-relay",
	"upgrading.md#features-that-wait-for-the-last-relay",
	"upgrading.md#incompatible-releases",
	"upgrading.md#rolling-back",
}

// The pages and headings that a release or the current source names outside the manual exist.
func TestManualKeepsNamedPages(t *testing.T) {
	files := sourceFiles(t)
	for _, reference := range slices.Concat(namedByReleases, upgradingAnchors) {
		if !resolves(t, files, reference) {
			t.Errorf("a release names %s, and there is none", reference)
		}
	}

	pageName := regexp.MustCompile(`\w[\w./-]*\.md\b(#[\w-]+)?`)
	url := regexp.MustCompile(`https?://\S+`)
	found := 0
	for _, file := range files {
		if !mayNamePages(file) {
			continue
		}
		// The regular expressions are slow, so they get only the lines that can match.
		lines := strings.Split(readPage(t, file), "\n")
		lines = slices.DeleteFunc(lines, func(line string) bool { return !strings.Contains(line, ".md") })
		text := url.ReplaceAllString(strings.Join(lines, "\n"), "")
		for _, reference := range pageName.FindAllString(text, -1) {
			found++
			if !resolves(t, files, reference) {
				t.Errorf("%s names %s, and there is none", file, reference)
			}
		}
	}
	if found < len(namedByReleases) {
		t.Errorf("only %d references are recognised", found)
	}
}

// mayNamePages reports whether a file is shipped or compiled, and not checked by TestManualLinks.
func mayNamePages(file string) bool {
	isTest := strings.HasSuffix(file, "_test.go") || strings.Contains(file, "/testdata/")
	writesPages := file == "deploy/dist/pack" || file == "cmd/freshet/internal/tools/compare/main.go"
	if isTest || writesPages {
		return false
	}
	return strings.HasPrefix(file, "deploy/") || slices.Contains([]string{".go", ".js", ".ts", ".html", ".yaml"}, path.Ext(file))
}

// resolves reports whether the end of some file's path is the reference, with the heading after "#".
func resolves(t *testing.T, files []string, reference string) bool {
	page, anchor, _ := strings.Cut(reference, "#")
	return slices.ContainsFunc(files, func(file string) bool {
		if !strings.HasSuffix("/"+file, "/"+page) {
			return false
		}
		return anchor == "" || slices.Contains(anchorsOf(readPage(t, file)), anchor)
	})
}
