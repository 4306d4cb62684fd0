package transform

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"freshet/origin"
	"freshet/origin/sse"
)

func start(t testing.TB, program string) origin.Interpreter {
	t.Helper()
	f := &Feed{Topic: "all", Prefix: "p/", Sends: true, Resumes: true}
	if err := f.Compile(program); err != nil {
		t.Fatal(err)
	}
	return f.Start("")
}

// interpret returns a message's outputs as text, or its error.
func interpret(in origin.Interpreter, message string) string {
	outputs, err := in.Interpret(nil, sse.Event{Type: "tick", Data: []byte(message)}, "c0", nil)
	if err != nil {
		return "error: " + err.Error()
	}
	in.Commit()
	return describe(outputs)
}

func describe(outputs []origin.Output) string {
	names := map[origin.OutputKind]string{
		origin.OutputSnapshot: "snapshot", origin.OutputCursor: "cursor", origin.OutputGap: "gap", origin.OutputSend: "send",
		origin.OutputIgnored: "ignored", origin.OutputFail: "fail", origin.OutputReconnect: "reconnect",
	}
	var lines []string
	for _, o := range outputs {
		e := o.Event
		words := []string{names[o.Kind], o.Text, e.Topic, e.Key, e.Type, string(e.Data)}
		if e.Remove {
			words = append(words, "remove")
		}
		if o.Merge {
			words = append(words, "merge")
		}
		lines = append(lines, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
	}
	return strings.Join(lines, "; ")
}

func TestOutputs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ program, message, want string }{
		{`{key: .id, data: .}`, `{"z":1.50,"id":12345678901234567890,"a":[1e3,"<é>"]}`,
			`all 12345678901234567890 tick {"a":[1e3,"<é>"],"id":12345678901234567890,"z":1.50}`},
		{`{data: type}`, "1 {}\n\x1e[]\x1e\"a\"", "all tick number; all tick object; all tick array; all tick string"},
		{`{data: [.]}`, `42["a"]`, `all tick ["42[\"a\"]"]`},
		{`objects | {data: .}`, "\ufeff{}\n\ufeff{\"a\":1}", `all tick {}; all tick {"a":1}`},
		{`{data: [., (.a | isnan), .b[1] < 0]}`, `{"a": NaN, "b": [Infinity, -Infinity], "NaN": 1}`,
			`all tick [{"NaN":1,"a":null,"b":[1.7976931348623157e+308,-1.7976931348623157e+308]},true,true]`},
		{`{data: [.]}`, `NaN`, `all tick ["NaN"]`},
		{`{data: [.]}`, `{} x`, `all tick ["{} x"]`},
		{`{data: [.]}`, ``, `all tick [""]`},
		{`{data: [$event, $cursor, $memory, env, $ENV], event: "e"}`, ``, `all e ["tick","c0",{},{},{}]`},
		{`{topic: ["p/a b/..", "all"], data: null}`, ``, "p/a~20b/~2E~2E tick null; all tick null"},
		{`{key: 1, merge: true, data: {}}, {key: 1, merge: true, remove: true}`, ``, "all 1 tick {} merge; all 1 tick remove"},
		{`{key: (null, ""), data: 1}, {topic: (null, "", "p/"), data: 1}`, ``, "ignored; ignored; ignored; ignored; ignored"},
		{`{data: 1, end: true}, {topic: "p/a", end: true}`, ``, "all tick 1; all freshet.end; p/a freshet.end"},
		{`{topic: "p/a", key: 1, data: 1}, {snapshot: true}`, ``, "snapshot p/a; snapshot all; p/a 1 tick 1"},
		{`{key: null, data: 1}, {snapshot: true}`, ``, "ignored"},
		{`{send: "s"}, {cursor: "c"}, {gap: true}, {gap: true, topic: "p/a"}, {fail: "f"}, {reconnect: true}`, ``,
			"send s; cursor c; gap; gap p/a; fail; reconnect"},
		{`{data: 1}, halt, {data: 2}`, ``, "all tick 1"},
	} {
		if got := interpret(start(t, c.program), c.message); got != c.want {
			t.Errorf("%s on %s\n got %s\nwant %s", c.program, c.message, got, c.want)
		}
	}
}

func TestErrors(t *testing.T) {
	t.Parallel()
	for program, want := range map[string]string{
		`1`:                                         "must be an object",
		`{}`:                                        "data is missing",
		`{key: 1, value: 1}`:                        `"value" is not a field`,
		`{data: 1, cursor: "c"}`:                    "an output of their own",
		`{snapshot: false}`:                         "snapshot must be true",
		`{send: {}}`:                                "send must be a string",
		`{next: "/2"}`:                              "polls only",
		`{cursor: "a\nb"}`:                          "no control character",
		`{remember: 1}`:                             "must be an object",
		`{data: 1, merge: true}`:                    "merge needs a key",
		`{remove: true}`:                            "needs a key",
		`{key: [], data: 1}`:                        "key must be a string or a number",
		`{key: "a\nb", data: 1}`:                    "line feed",
		`{event: "freshet.end", data: 1}`:           "reserved",
		`{topic: "q/a", data: 1}`:                   `must begin with the prefix "p/"`,
		`{gap: true, topic: "q"}`:                   `must begin with the prefix "p/"`,
		`{data: 1}, error("no")`:                    "no",
		`"no" | halt_error`:                         "no",
		`def f: f; try f`:                           "ran for more than 1s",
		`range(1001) | {send: ""}`:                  "send exceeds",
		`{remember: {a: ("x" * 5e6)}}`:              "$memory would be larger",
		`("x" * 9e6) as $x | repeat({data:$x})`:     "larger than 64 MiB",
		`{data: (reduce range(70) as $i (0; [.]))}`: "nested",
		`{data: (reduce range(60) as $i ("x" * 1000; [., .]))}`: "larger than 64 MiB",
		`{data: 1, topic: [range(100001) | "all"]}`:             "more than 100000 outputs",
	} {
		in := start(t, program)
		if !strings.Contains(want, "ran for") {
			in.(*interpreter).timeLimit = 1 << 50 // on a busy machine, too, the other limit comes first
			in.(*interpreter).heapLimit = 1 << 50
		}
		if got := interpret(in, "0"); !strings.HasPrefix(got, "error: ") || !strings.Contains(got, want) {
			t.Errorf("%s gives %.200s, want an error with %s", program, got, want)
		}
	}
	if got := interpret(start(t, "empty"), strings.Repeat("[", 65)+strings.Repeat("]", 65)); !strings.Contains(got, "64 deep") {
		t.Errorf("a deep message gives %s", got)
	}
}

func TestDamagedJSONIsNotPassedOver(t *testing.T) {
	const filter = `(objects | {data: .}), {snapshot: true}, {cursor: "c"}`
	for _, message := range []string{
		`{"a":1`, `{"a":nope}`, "{\"a\":1}\n{\"b\":", `[{"a":1},`, `[17,[2.5`, `{'a': 1}`, "\ufeff {", `[NaN,NaNa]`, `{"a":1NaN,"b":NaN}`,
	} {
		if got := interpret(start(t, filter), message); got != "error: the message is damaged JSON" {
			t.Errorf("%s gives %s", message, got)
		}
	}
	for _, text := range []string{`pong`, `[12:00:01] started`, `[2026-01-02] a, b`, `[7] x`, `42["a"]`, `"{\"a\""`, `{heartbeat}`, ``} {
		if got := interpret(start(t, `objects | {data: .}`), text); got != "" {
			t.Errorf("%s gives %s", text, got)
		}
	}
	for program, want := range map[string]string{
		`strings | {data: (. + "}" | fromjson)}`:                `all tick {"a":1}`,
		`try {data: .a} catch ({gap: true}, {reconnect: true})`: "gap; reconnect",
	} {
		if got := interpret(start(t, program), `{"a":1`); got != want {
			t.Errorf("%s gives %s, want %s", program, got, want)
		}
	}
}

func TestMemoryChangesOnlyWithItsMessage(t *testing.T) {
	in := start(t, `if . == "bad" then error else {remember: (if . == "self" then {old: $memory} else . end)}, {data: $memory} end`)
	for _, step := range [][2]string{
		{`{"a":1.0} {"b":2}`, `all tick {}; all tick {"a":1.0}`},
		{`{"a":9,"b":null,"c":9} "bad"`, "error: error: bad"},
		{`{"b":null} "self" {}`, `all tick {"a":1.0,"b":2}; all tick {"a":1.0}; all tick {"a":1.0,"old":{"a":1.0}}`},
	} {
		if got := interpret(in, step[0]); got != step[1] {
			t.Errorf("%s gives %s, want %s", step[0], got, step[1])
		}
	}
}

func TestCompilePointsToTheMistake(t *testing.T) {
	for program, want := range map[string]string{
		".a |\n  {é: ]":                 "line 2, column 4: ",
		"if . then\n  1\n":              "line 2, column 4: unexpected EOF",
		"# selct\n.selct | selct(.a)":   "line 2, column 10: function not defined: selct/1",
		"$event,\n$topic":               "line 2, column 1: variable not defined: $topic",
		"[inputs]":                      "line 1, column 2: input(s)/0 is not allowed",
		`import "a" as a; .`:            "cannot load module",
		"input_filename, debug, stderr": "function not defined",
	} {
		if err := new(Feed).Compile(program); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", program, err, want)
		}
	}
}

func TestItemsTakesNoOtherOutput(t *testing.T) {
	program, err := Compile(`{key: $key, data: .}, (select(. == 2) | {snapshot: true})`, "$key")
	if err != nil {
		t.Fatal(err)
	}
	r := Runner{Program: program, Topic: "t"}
	if outputs, err := r.Items(nil, []byte("1"), "e", "k"); describe(outputs) != "t k e 1" {
		t.Errorf("%s, %v", describe(outputs), err)
	}
	if outputs, err := r.Items(nil, []byte("2"), "e", "k"); len(outputs) > 0 || !errors.Is(err, unknownField("snapshot")) {
		t.Errorf("%s, %v", describe(outputs), err)
	}
}

var beyondJSON = regexp.MustCompile("\ufeff|NaN|Infinity")

// A message has the values that encoding/json finds, and they survive encoding.
func FuzzValues(f *testing.F) {
	for _, seed := range []string{`{"a":[1.0,-2e3,true,null],"\u00e9\ud800":"\"\\"}`, `1 2`, `42["a"]`, `{"a" 1}`, `[1,]`, `,1`, `"`, "\x1e{}\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		values, err := appendValues(nil, message)
		if err != nil || !utf8.Valid(message) || !json.Valid(message) && beyondJSON.Match(message) {
			return
		}
		decode := func(text []byte) (v any) {
			d := json.NewDecoder(bytes.NewReader(text))
			d.UseNumber()
			d.Decode(&v)
			return v
		}
		if json.Valid(message) && !reflect.DeepEqual(values, []any{decode(message)}) {
			t.Fatalf("%q gives %#v", message, values)
		}
		if !json.Valid(message) && !bytes.ContainsAny(message, " \t\r\n\x1e") && fmt.Sprint(values...) != string(message) {
			t.Fatalf("%q is not JSON, but gives %#v", message, values)
		}
		for _, v := range values {
			if text := appendJSON(nil, v, 1<<30, 0); !reflect.DeepEqual(decode(text), v) {
				t.Fatalf("%#v is encoded as %s", v, cmp.Or(string(text), "nothing"))
			}
		}
	})
}
