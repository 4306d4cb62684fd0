package transform

import (
	"strings"
	"testing"

	"freshet/cmd/freshet/config"
)

func TestReview(t *testing.T) {
	const fault, warning = "fault: ", "warning: "
	for program, want := range map[string][2]string{
		`test("^(?!TEST)")`:                  {fault, "has (?!"},
		`{a: [capture("(?<=:)(?<s>.*)").s]}`: {fault, "has (?<="},
		`"\(test("(A)\\1"))"`:                {fault, `has \1`},
		`test("a b"; "x")`:                   {fault, `flag "x"`},
		`test(["a", "ix"])`:                  {fault, `flag "x"`},
		`gsub("a*"; ""; "gn")`:               {fault, `flag "n"`},
		`splits("a++")`:                      {fault, "not in RE2 syntax"},
		`"a(?=b)" as $re | .s | scan($re)`:   {fault, "has (?="},
		`def re: "a(?=b)"; sub(re; "")`:      {fault, "has (?="},
		`test("(?<!\(.a))" + .b)`:            {fault, `"(?<!…)…" has (?<!`},
		`gsub("\\W+"; "-")`:                  {warning, `has \W, which knows only ASCII`},
		`split("[,\\s]"; null)`:              {warning, `has \s`},
		`test("\\b" + .word)`:                {warning, `has \b`},
		`test("[[:alpha:]]")`:                {warning, "has [:alpha:]"},

		`test("\\\\w\\d(?<n>a)\\(?="; "gi"), split("(?=")`:      {},
		`test("[" + .a), test(.p; .flags), test("(" | . + ")")`: {},
		`def test(f): f; test("(?=")`:                           {},
		`def re: "a" + re; test(re)`:                            {},
		`"(" as $p | .p as $p | test($p)`:                       {},
		`test(`:                                                 {},
	} {
		faults, warnings := Review(&config.Config{Views: []config.View{{}, {Transform: program}}})
		var got string
		for _, text := range faults {
			got += fault + text
		}
		for _, text := range warnings {
			got += warning + text
		}
		found := strings.HasPrefix(got, want[0]+"views[1].transform: ") && strings.Contains(got, want[1])
		if want[0] == "" && got != "" || want[0] != "" && !found {
			t.Errorf("%s gives %q, want %q", program, got, want)
		}
	}
}

func TestRemediesKnowUnicode(t *testing.T) {
	const program = `{key: gsub("[^\\p{L}\\p{M}\\p{N}_]+"; "-"), data: [splits("[\\t-\\r\\p{Z}]")]}`
	if got := interpret(start(t, program), "Зенит\u00a0München"); got != `all Зенит-München tick ["Зенит","München"]` {
		t.Error(got)
	}
	if faults, warnings := Review(&config.Config{Feeds: []config.Feed{{Transform: program}}}); faults != nil || warnings != nil {
		t.Error(faults, warnings)
	}
}
