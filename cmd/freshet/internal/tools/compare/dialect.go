//go:build linux

package main

import "fmt"

// A dialect is how viewers and publishers address a server. Requests are whole, in HTTP/1.1.
type dialect interface {
	// livePath subscribes to the events that eventRequest publishes.
	livePath(topic string) string
	eventRequest(host, topic, data string) string

	// statePath subscribes from the current value, which stateRequest sets.
	statePath(topic string) string
	stateRequest(host, topic, data string) string
}

// freshetDialect is also that of bun.js, which has no state.
type freshetDialect struct{}

func (freshetDialect) livePath(topic string) string { return "/events/" + topic }

func (d freshetDialect) statePath(topic string) string { return d.livePath(topic) + "?from=state" }

func (d freshetDialect) eventRequest(host, topic, data string) string {
	return postRequest(host, d.livePath(topic), "text/plain", data)
}

func (d freshetDialect) stateRequest(host, topic, data string) string {
	return postRequest(host, d.livePath(topic)+"?key=score", "text/plain", data)
}

// nchanDialect has the routes of nginx.conf.
type nchanDialect struct{ freshetDialect }

func (nchanDialect) statePath(topic string) string { return "/state?topic=" + topic }

func topicName(topic int) string { return fmt.Sprint("t/", topic) }

// topicPath is for scenarios whose servers all have freshet's routes.
func topicPath(topic int) string { return freshetDialect{}.livePath(topicName(topic)) }
