// Package reference holds the manual's OpenAPI file and its list of metrics against a running relay.
package reference

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"freshet/deploy/internal/stage"
)

type exchange struct {
	status  int
	request string // method and URL, then header lines
	body    string
}

const batch = "POST /events\nContent-Type: application/json"

var exchanges = []exchange{
	{200, "GET /events/b?from=state&delta=true&heartbeat=true&pulse=true&log=a-1&partial=b&move=true&same_origin=true", ""},
	{201, "POST /events/a?id=1&event=goal&key=k", "1"},
	{200, "POST /events/a?id=1&event=goal&key=k", "1"},
	{409, "POST /events/a?id=1", "2"},
	{201, "POST /events/a?key=k&remove=true", "2"},
	{401, "POST /events/a\nAuthorization: ", "3"},
	{413, "POST /events/a", strings.Repeat("x", 2000)},
	{201, "POST /events/a\nContent-Type: text/event-stream", "data: 1\n\ndata: incomplete"},
	{200, "POST /events/a\nContent-Type: text/event-stream\nAccept: application/x-ndjson\nIdempotency-Key: s\nFreshet-Offset: 0", "data: 1\n\n"},
	{201, batch + "\nIdempotency-Key: b", `[{"topic":["a","b"],"key":1,"data":{}},{"topic":"a","key":"2","data":""}]`},
	{200, batch + "\nIdempotency-Key: b", `[{"topic":["a","b"],"key":1,"data":{}},{"topic":"a","key":"2","data":""}]`},
	{400, batch, `[{"data":1}]`},
	{201, "POST /events?snapshot=true\nContent-Type: application/json", `[{"topic":"c","key":"k","data":1}]`},
	{200, "POST /events?snapshot=true\nContent-Type: application/json", `[{"topic":"c","key":"k","data":1}]`},
	{200, "GET /events/a?format=json&from=oldest&limit=2", ""},
	{200, "GET /events/a?format=json&from=state&limit=10000", ""},
	{200, "GET /events/a?format=json&last_event_id=unknown", ""},
	{304, "GET /events/a?format=json\nIf-None-Match: *", ""},
	{200, "GET /events/a?keys=1,2&added=2\nLast-Event-ID: 1", ""},
	{200, "GET /events?topic=a&topic=b&from=state&format=json", ""},
	{200, "GET /events?topic=a&topic=b&topic_order=1,0&format=json", ""},
	{400, "GET /events/a?format=json&limit=0", ""},
	{400, "GET /events/a?every=3s", ""},
	{400, "GET /events", ""},
	{201, "POST /events/a?end=true", "last"},
	{410, batch, `[{"topic":["a","b"],"data":1}]`},
	{200, "GET /events/a?format=json&from=start", ""},
	{204, "GET /events/a", ""},
	{204, "DELETE /events/a?forget=true", ""},
	{204, "DELETE /events?topic=scores%2F1", ""},
	{200, "GET /freshet.js", ""},
	{200, "GET /freshet.d.ts", ""},
}

// The relay and the file agree on which requests are valid, and on every field of the responses.
func TestOpenAPI(t *testing.T) {
	spec, err := openapi3.NewLoader().LoadFromFile("../../docs/reference/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := spec.Validate(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, schema := range spec.Components.Schemas {
		schema.Value.WithoutAdditionalProperties() // clients must allow new fields; this test must not
	}
	all := exchanges
	for name, parameter := range spec.Components.Parameters {
		for _, value := range parameter.Value.Schema.Value.Enum {
			all = append(all, exchange{200, fmt.Sprintf("GET /events/b?%s=%s", name, value), ""})
		}
	}
	relay := stage.Relay(t, "-plain", "127.0.0.1:0", "-admin", "off", "-set", "publish.tokens=token", "-set", "topics.keys=1", "-set", "limits.event_bytes=1KiB")
	tried := map[*openapi3.Operation]bool{}
	var requests string
	for _, e := range all {
		tried[e.check(t, spec, relay.URL("plain"))] = true
		requests += e.request
	}
	for path, item := range spec.Paths.Map() {
		for method, operation := range item.Operations() {
			if !tried[operation] {
				t.Errorf("%s %s was not tried", method, path)
			}
			for _, p := range operation.Parameters {
				if name := p.Value.Name; !strings.Contains(requests, name+"=") && !strings.Contains(requests, name+": ") {
					t.Errorf("%s of %s %s was not tried", name, method, path)
				}
			}
		}
	}
}

func (e exchange) check(t *testing.T, spec *openapi3.T, relay string) *openapi3.Operation {
	lines := strings.Split(e.request, "\n")
	method, target, _ := strings.Cut(lines[0], " ")
	request, err := http.NewRequestWithContext(t.Context(), method, relay+target, strings.NewReader(e.body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer token")
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ": ")
		request.Header.Set(name, value)
	}
	path := request.URL.Path
	topic, inPath := strings.CutPrefix(path, "/events/")
	if inPath {
		path = "/events/{topic}"
	}
	item := spec.Paths.Value(path)
	input := &openapi3filter.RequestValidationInput{
		Request: request, PathParams: map[string]string{"topic": topic},
		Route:   &routers.Route{Spec: spec, Path: path, PathItem: item, Method: method, Operation: item.GetOperation(method)},
		Options: &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, IncludeResponseStatus: true, SkipSettingDefaults: true},
	}
	if err := openapi3filter.ValidateRequest(t.Context(), input); (err != nil) != (e.status == 400) {
		t.Errorf("%q gets %d, and by the file its error is: %v", e.request, e.status, err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != e.status {
		t.Errorf("%q: status %d, want %d", e.request, response.StatusCode, e.status)
	}
	if err := openapi3filter.ValidateResponse(t.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: input, Options: input.Options,
		Status: response.StatusCode, Header: response.Header, Body: io.NopCloser(response.Body),
	}); err != nil {
		t.Errorf("%q: %v", e.request, err)
	}
	return input.Route.Operation
}
