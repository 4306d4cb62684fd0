package transform

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// These tests measure the heap, so they are not parallel.

func liveBytes() int {
	runtime.GC()
	return int(heapBytes())
}

func wantLittleGrowth(t *testing.T, program string, grown int) {
	t.Helper()
	t.Logf("the heap grew by %d bytes with %s", grown, program)
	if most := 4 << 20; grown > most {
		t.Errorf("that is more than %d", most)
	}
}

func runnerOf(t *testing.T, text string) *Runner {
	t.Helper()
	program, err := Compile(text)
	if err != nil {
		t.Fatal(err)
	}
	return &Runner{Program: program, Topic: "t", timeLimit: 1 << 50, heapLimit: 16 << 20}
}

func TestRunThatKeepsTooMuchFails(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	for _, program := range []string{
		`{data: ([foreach range(3000) as $i ({}; . + {"\($i)": $i})] | length)}`,
		`{data: (reduce range(28) as $i ("x"; . + .) | length)}`,
		`{data: (try ([range(5e6)] | length) catch 0)}`,
		`def deep: if . < 2e6 then 1 + (. + 1 | deep) else 0 end; {data: deep}`,
	} {
		r, before := runnerOf(t, program), liveBytes()
		for range 2 {
			if _, err := r.Items(nil, []byte("0"), ""); err == nil || !strings.Contains(err.Error(), "more than 16 MiB of memory") {
				t.Errorf("%s: %v", program, err)
			}
			wantLittleGrowth(t, program, int(heapBytes())-before)
		}
	}
}

func TestGarbageDoesNotCount(t *testing.T) {
	ballast := make([]byte, 64<<20) // so that Go does not collect by itself in time
	liveBytes()
	r := runnerOf(t, `{data: (reduce range(200) as $i (0; . + ("x" * (1e6 + $i) | utf8bytelength)))}`)
	if outputs, err := r.Items(nil, []byte("0"), ""); describe(outputs) != "t 200019900" {
		t.Errorf("%s, %v", describe(outputs), err)
	}
	runtime.KeepAlive(ballast)
}

func TestPatternsFromMessagesAreNotKept(t *testing.T) {
	if testing.Short() {
		t.Skip("takes long")
	}
	for program, c := range map[string]struct{ messages, padding int }{
		`.p as $p | {data: (.s | sub("@" + $p; ""))}`:                                   {4000, 0},
		`def cut($p): select(test([$p, "i"])) | "!"; .p as $p | {data: (.s | cut($p))}`: {4000, 0},
		`.p as $p | {data: (.s | split($p; null)[1])}`:                                  {100, 100_000},
	} {
		r, before := runnerOf(t, program), liveBytes()
		for i := range c.messages {
			message := fmt.Appendf(nil, `{"p":"user%07d","s":"@user%07[1]d!","padding":%q}`, i, strings.Repeat("x", c.padding))
			if outputs, err := r.Items(nil, message, ""); describe(outputs) != "t !" {
				t.Fatalf("%s: %s, %v", program, describe(outputs), err)
			}
		}
		wantLittleGrowth(t, program, liveBytes()-before)
		runtime.KeepAlive(r)
	}
}
