package node

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"freshet/cmd/freshet/config"
)

// feedSettings returns the hash of feeds and views that relays compare. It ignores their order, and a
// feed's credentials, which may differ from relay to relay. An edge runs neither, and returns 0.
func feedSettings(c *config.Config) uint64 {
	if c.Cluster.Role == "edge" {
		return 0
	}
	var lines []string
	for _, feed := range c.Feeds {
		feed.Headers, feed.Login.Headers, feed.Login.Body = nil, nil, ""
		feed.User, feed.Password, feed.Token, feed.Creds = "", "", "", ""
		feed.CA, feed.Cert, feed.Key = "", "", ""
		feed.HasRetry = false // earlier releases lack it
		feed.URL = comparableURLs(feed.URL)
		feed.Template = withoutUserinfo(feed.Template)
		feed.SnapshotURL = withoutUserinfo(feed.SnapshotURL)
		feed.Login.URL = withoutUserinfo(feed.Login.URL)
		lines = append(lines, "feed "+describeSet(reflect.ValueOf(feed)))
	}
	for _, view := range c.Views {
		lines = append(lines, "view "+describeSet(reflect.ValueOf(view)))
	}
	slices.Sort(lines)
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// comparableURLs returns a feed's URLs sorted, since each relay may try the nearest one first.
func comparableURLs(urls []string) []string {
	var sorted []string
	for _, address := range urls {
		sorted = append(sorted, withoutUserinfo(address))
	}
	slices.Sort(sorted)
	return sorted
}

// userinfo matches a URL up to its host. Parsing and printing a URL would escape its placeholders.
var userinfo = regexp.MustCompile(`^(\w+://)[^/?#]*@`)

func withoutUserinfo(address string) string { return userinfo.ReplaceAllString(address, "$1") }

// describeSet prints a value without the fields that are not set, so that a release that adds a field
// agrees with the one before.
func describeSet(v reflect.Value) string {
	v = reflect.Indirect(v)
	if v.Kind() != reflect.Struct {
		text, _ := json.Marshal(v.Interface())
		return string(text)
	}
	var text strings.Builder
	for field, value := range v.Fields() {
		if field.IsExported() && !value.IsZero() {
			fmt.Fprintf(&text, "%s(%s)", field.Name, describeSet(value))
		}
	}
	return text.String()
}
