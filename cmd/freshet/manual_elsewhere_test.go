package main

// testedElsewhere lists the pages that TestManualExamples does not follow, each with a test that runs
// its commands instead. Such a test must run each block of commands on its page, and fail on one that
// it does not know. A page may have several rows.
var testedElsewhere = []struct{ page, test string }{
	{"docs/install.md", "TestInstallFromGit"},
	{"docs/install.md", "TestPackages"},
	{"docs/three-relays.md", "TestThreeRelays"},
	{"docs/second-day.md", "TestSecondDay"},

	{"docs/examples/README.md", "TestExamples"},
	{"docs/examples/README.md", "TestSparklineExample"},

	{"docs/guides/big-event.md", "TestRegionsAndBigEvent"},
	{"docs/guides/cdn.md", "TestCDNPassesTheGuide"},
	{"docs/guides/database.md", "TestDatabaseWorkers"},
	{"docs/guides/database.md", "TestDatabaseOutbox"},
	{"docs/guides/match-page.md", "TestMatchPageStarts"},

	{"docs/operations/deployment.md", "TestHandbook"},
	{"docs/operations/deployment.md", "TestImage"},
	{"docs/operations/http3.md", "TestSelfSignedPages"},
	{"docs/operations/kubernetes.md", "TestKubernetesPage"},
	{"docs/operations/regions.md", "TestRegionsAndBigEvent"},
	{"docs/operations/tls.md", "TestCertificateChanges"},
	{"docs/operations/tls.md", "TestSelfSignedPages"},

	{"docs/operations/runbook.md", "TestRunbookCommands"},
	{"docs/operations/upgrading.md", "TestHandbook"},
	{"docs/operations/upgrading.md", "TestHotUpgrade"},

	{"docs/reference/audience.md", "TestReadmeOfAudience"},

	{"docs/reference/nats.md", "TestReadmeOfJetStream"},
}
