package netloop

import (
	"net/http"
	"net/textproto"
	"strings"
	"sync/atomic"
	"time"
)

// lowerNames has the HTTP/2 spelling of common header names, and canonicalNames the reverse.
var lowerNames, canonicalNames = func() (lower, canonical map[string]string) {
	lower, canonical = make(map[string]string), make(map[string]string)
	for name := range strings.FieldsSeq(`accept accept-encoding accept-language
		access-control-allow-credentials access-control-allow-origin alt-svc authorization cache-control
		content-encoding content-length content-type cookie idempotency-key last-event-id origin pragma
		priority referer sec-fetch-dest sec-fetch-mode sec-fetch-site user-agent vary x-accel-buffering`) {
		canonical[name] = textproto.CanonicalMIMEHeaderKey(name)
		lower[canonical[name]] = name
	}
	return lower, canonical
}()

func canonicalName(name string) string {
	if canonical, ok := canonicalNames[name]; ok {
		return canonical
	}
	return textproto.CanonicalMIMEHeaderKey(name)
}

type formattedDate struct {
	second int64
	text   string
}

var lastDate atomic.Pointer[formattedDate]

// date returns the value of the Date header.
func date() string {
	now, last := time.Now(), lastDate.Load()
	if last == nil || last.second != now.Unix() {
		last = &formattedDate{now.Unix(), now.UTC().Format(http.TimeFormat)}
		lastDate.Store(last)
	}
	return last.text
}
