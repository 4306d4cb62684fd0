package topic

import (
	"slices"
	"strings"
)

// A Derivation names topics that the relay writes itself, from other topics.
type Derivation struct {
	// Outputs is a topic, or any prefix followed by "*". Clients may not publish there.
	Outputs string
	// The topic Prefix+NAME has the outages of each NAME that Match selects. Prefix "" = Outputs has them all.
	Match, Prefix string
}

// SetDerivations replaces the derivations. They must not form a circle.
func (s *Set) SetDerivations(list []Derivation) {
	s.sources.derivations.Store(&list)
	s.sourceChanged("*")
}

// IsDerived reports whether a topic is among the Outputs of a Derivation.
func (s *Set) IsDerived(topic string) bool {
	return slices.ContainsFunc(s.sources.derived(), func(d Derivation) bool { return includes(d.Outputs, topic) })
}

// includes reports whether pattern a has all topics of pattern b.
func includes(a, b string) bool {
	prefix, wild := strings.CutSuffix(a, "*")
	return a == b || wild && strings.HasPrefix(b, prefix)
}

func (all *sources) derived() []Derivation {
	if list := all.derivations.Load(); list != nil {
		return *list
	}
	return nil
}

// sourcesOf returns the pattern of the topics whose outages reach a topic of another pattern; "" = none do.
func (d Derivation) sourcesOf(pattern string) string {
	switch {
	case includes(pattern, d.outputOf(d.Match)):
		return d.Match
	case d.Prefix != "" && strings.HasPrefix(pattern, d.Prefix) && includes(d.Match, pattern[len(d.Prefix):]):
		return pattern[len(d.Prefix):]
	}
	return ""
}

func (d Derivation) outputOf(source string) string {
	if d.Prefix == "" {
		return d.Outputs
	}
	return d.Prefix + source
}
