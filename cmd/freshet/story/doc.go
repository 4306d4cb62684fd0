// Package story has the end-to-end tests: relays, with real publishers and subscribers, and what goes wrong around them.
//
//	cluster_*  clusters in the test's own process, on a network that can be cut
//	chaos_*    relays that are killed, paused and parted, as processes; "make chaos" goes on for longer
//	attack_*   relays that are attacked beside honest clients; "make attack" goes on for longer
//	release_*  this source beside the earlier releases: their data, API, upgrades and rollbacks
//
// The others start one relay or a few, with clients as they are in the field: browsers, libraries, proxies.
package story
