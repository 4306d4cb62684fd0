package netloop

import (
	"net/http"
	"strings"
	"testing"

	"freshet/relay/push"
)

func TestOnlyTheTargetOfARepeatedRequestAllocates(t *testing.T) {
	head := []byte("POST /events/a?key=k HTTP/1.1\r\nhost: relay\r\nAuthorization: Bearer secret\r\nContent-Length: 200\r\n")
	var r smallRequest
	allocations := testing.AllocsPerRun(10, func() {
		if !r.parse(head) {
			t.Fatal("the request was not parsed")
		}
	})
	if allocations > 2 {
		t.Errorf("%v allocations, want the target and its URL", allocations)
	}
}

// Otherwise a client could make its connection hold one long line for each position in the header.
func TestARequestHoldsNoLineOfAnEarlierOne(t *testing.T) {
	var r smallRequest
	for _, fields := range []int{20, 1, 0} {
		if !r.parse([]byte("POST / HTTP/1.1\r\nHost: relay\r\n" + strings.Repeat("X: a\r\n", fields))) {
			t.Fatal("the request was not parsed")
		}
	}
	for _, f := range r.fields[1:cap(r.fields)] {
		if f != (headerField{}) {
			t.Fatalf("it holds %+v", f)
		}
	}
}

func TestAHandlerMayKeepItsRequestUnlessItHasPromised(t *testing.T) {
	for _, reuses := range []bool{false, true} {
		requests := make(chan *http.Request, 2)
		keep := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { requests <- r })
		s := serve(t, &Engine{Options: push.Options{Handler: keep}, Small: everyPost, ReuseRequests: reuses})
		s.converse(t, false, []byte(smallPost("/first", "X: 1\r\n", "")+smallPost("/second", "X: 2\r\n", "")))
		first, second := <-requests, <-requests
		if isIntact := first.URL.Path == "/first" && first.Header.Get("X") == "1"; isIntact == reuses || (first == second) != reuses {
			t.Errorf("with ReuseRequests %t, the first request has become %s %v", reuses, first.URL, first.Header)
		}
	}
}

func TestAConnectionKeepsNoLargeHeader(t *testing.T) {
	requests := make(chan *http.Request, 3)
	keep := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { requests <- r })
	s := serve(t, &Engine{Options: push.Options{Handler: keep}, Small: everyPost, ReuseRequests: true})
	usual := smallPost("/", "Pragma: no-cache\r\n", "")
	s.converse(t, false, []byte(usual+smallPost("/", strings.Repeat("a:\r\n", usualFields), "")+usual))
	if first, large, last := <-requests, <-requests, <-requests; large != first || last == large {
		t.Errorf("the large request has the memory of the first: %t; the last has that of the large one: %t", large == first, last == large)
	}
}
