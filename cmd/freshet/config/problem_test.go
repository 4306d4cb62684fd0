package config

import (
	"strings"
	"testing"
)

func TestSettingOfARuleOutsideTheRules(t *testing.T) {
	for _, name := range []string{"event_timeout", "key_ttl", "version"} {
		var flags Layers
		flags.Set("-set", "topics."+name, "1m")
		_, asFlag := Load(flags)
		_, asVariable := Load(Layers{Environ: []string{Variable("topics."+name) + "=1m"}})
		_, inFile := loadFile(t, "topics: {"+name+": 1m}")
		for _, err := range []error{asFlag, asVariable, inFile} {
			if want := name + " belongs in a rule of topics.rules"; err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	}
}
