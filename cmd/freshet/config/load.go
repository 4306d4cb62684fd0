package config

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Layers is what may set a configuration, besides the defaults.
type Layers struct {
	File    string    // path of a YAML file; empty: what FRESHET_CONFIG in Environ says, or none
	Environ []string  // NAME=value each, as os.Environ has them
	Flags   []Setting // in the order given; the last one wins
	Dev     bool      // take events from anyone, and listen on loopback addresses only
}

// Setting is a key set by a flag.
type Setting struct {
	Flag string // "-public", for messages
	Key  string // "listen.public"; "feeds" adds to the feeds there are, all others replace
	Text string
}

// Set adds a setting that a flag makes.
func (l *Layers) Set(flag, key, text string) {
	l.Flags = append(l.Flags, Setting{Flag: flag, Key: key, Text: text})
}

// Load reads the layers into one configuration and checks it as a whole.
// An error is always [Problems]; the configuration is then incomplete.
func Load(layers Layers) (*Config, error) {
	l := read(layers)
	l.fitMemory(layers.Environ)
	l.checkEmptied()
	return l.config, l.finish()
}

// read applies the layers in order.
func read(layers Layers) *loader {
	l := &loader{config: Default(), origin: map[string]string{}, emptied: map[string]string{}, overridden: map[string]fileSetting{}}
	file, _ := Lookup(layers.Environ, "FRESHET_CONFIG")
	if file = cmp.Or(layers.File, file); file != "" {
		l.file(file, layers.Environ)
	}
	l.inFile = slices.DeleteFunc(Keys(), func(key string) bool { return !l.hasValue(key) })
	l.environ(layers.Environ)
	l.flags(layers.Flags)
	l.config.Dev = layers.Dev
	if l.hasValue("topics.forget") && !l.hasValue(forgetKeysKey) {
		l.config.Topics.ForgetKeys = l.config.Topics.Forget
	}
	return l
}

// finish checks the configuration as a whole, and returns all problems, or nil.
func (l *loader) finish() error {
	if !l.lacksVariable { // else the checks would judge a configuration that nobody wrote
		l.check()
	}
	switch {
	case len(l.problems) == 0:
		return nil
	case len(l.noBreakSpaces) > 0:
		return l.noBreakSpaces
	}
	return l.problems
}

// A loader puts a configuration together.
type loader struct {
	config   *Config
	origin   map[string]string // by key, who set it last: "freshet.yaml:12"
	emptied  map[string]string // by key, the complaint about an empty variable that widens access
	problems Problems

	inFile     []string               // keys to which the file gives a value
	overridden map[string]fileSetting // by key, those of them that a later layer sets
	references map[string][]string    // by key, the variables from which the file takes its value

	blank         []string // keys that the file has without a value, and no later layer sets
	unreadable    []string // keys whose value could not be read
	lacksVariable bool     // the file refers to an environment variable that is not set
	// noBreakSpaces are the likely cause of all problems: each changes the structure of the file unseen.
	noBreakSpaces Problems

	feedsOnly bool // see LoadFeeds
}

const forgetKeysKey = "topics.forget_keys"

// hasValue reports whether a layer gives a key a value, even its default.
func (l *loader) hasValue(key string) bool {
	return l.origin[key] != "" && !slices.Contains(l.blank, key)
}

// complain adds a problem, with the place where the key was set. It adds none for a value that could
// not be read, or for a section with one, because what was judged is then not the user's.
func (l *loader) complain(key, text string) {
	isUnread := func(k string) bool { return k == key || strings.HasPrefix(k, key+".") }
	if slices.ContainsFunc(l.unreadable, isUnread) {
		return
	}
	l.problems = append(l.problems, Problem{Where: l.where(key), Key: key, Text: text + l.sourceNote(key)})
}

// sourceNote names the variables from which the file takes a key's value, if any.
func (l *loader) sourceNote(key string) string {
	if len(l.references[key]) == 0 {
		return ""
	}
	return " (the value comes from " + strings.Join(l.references[key], ", ") + ")"
}

// where returns the place where a key, or else the nearest section around it, was set.
func (l *loader) where(key string) string {
	for {
		if place, ok := l.origin[key]; ok {
			return place
		}
		cut := strings.LastIndexAny(key, ".[")
		if cut < 0 {
			return ""
		}
		key = key[:cut]
	}
}

// file reads the YAML file at path.
func (l *loader) file(path string, environ []string) {
	text, err := os.ReadFile(path)
	if scheme, _, isURL := strings.Cut(path, "://"); err != nil && isURL { // the rest may have a secret
		l.problems = append(l.problems, Problem{Where: scheme + "://...",
			Text: `is a URL, not a configuration file. For a feed, name a file that has: feeds: [{url: "URL", topic: TOPIC}]`})
		return
	}
	if err != nil {
		if cause, ok := errors.AsType[*fs.PathError](err); ok {
			err = cause.Err
		}
		l.problems = append(l.problems, Problem{Where: path, Text: "cannot be read: " + err.Error()})
		return
	}
	doc := &document{loader: l, name: filepath.Base(path), variables: environ}
	doc.read(text)
}

// injected matches variables that Kubernetes sets for a service named freshet-something.
var injected = regexp.MustCompile(`_(SERVICE_(HOST|PORT)|PORT)(_|$)`)

// environ reads the variables that set keys. One that begins with the name of a section, but names none of its keys, is a mistake.
func (l *loader) environ(environ []string) {
	known := keys(l.config)
	variables := make([]string, len(known))
	sections := map[string]bool{}
	for i, k := range known {
		variables[i] = Variable(k.path)
		if section, _, ok := strings.Cut(k.path, "."); ok {
			sections[Variable(section)+"_"] = true
		}
	}
	for _, entry := range slices.Sorted(slices.Values(environ)) {
		name, text, _ := strings.Cut(entry, "=")
		i := slices.Index(variables, name)
		if i < 0 {
			for section := range sections {
				if strings.HasPrefix(name, section) && !injected.MatchString(name) {
					l.problems = append(l.problems, Problem{Where: name, Text: unknownKey("", name, variables)})
				}
			}
			continue
		}
		if l.emptiesRestriction(known[i], text) {
			l.origin[known[i].path] = name
			l.emptied[known[i].path] = "the variable is empty, which would turn off the check that the file sets: give it a value, or unset it"
			continue
		}
		l.noteOverride(known[i], name, text)
		l.text(known[i], name, text)
	}
}

// flags applies the flags.
func (l *loader) flags(settings []Setting) {
	known := keys(l.config)
	for _, s := range settings {
		i := slices.IndexFunc(known, func(k key) bool { return k.path == s.Key })
		if i < 0 {
			l.problems = append(l.problems, Problem{Where: s.Flag, Key: s.Key, Text: unknownKey("", s.Key, Keys())})
			continue
		}
		if s.Key == "feeds" {
			l.addFeeds(known[i], s)
			continue
		}
		l.noteOverride(known[i], s.Flag, s.Text)
		l.text(known[i], s.Flag, s.Text)
	}
}

// addFeeds applies a flag that adds feeds. The earlier ones keep their places in messages.
func (l *loader) addFeeds(k key, s Setting) {
	feeds, origin, references := l.config.Feeds, maps.Clone(l.origin), maps.Clone(l.references)
	l.text(k, s.Flag, s.Text)
	l.config.Feeds = append(slices.Clip(feeds), l.config.Feeds...)
	l.origin, l.references = origin, references
	l.origin[k.path] = s.Flag
}

// text sets one key from its text form.
func (l *loader) text(k key, where, text string) {
	isReplaced := func(path string) bool { return path == k.path || strings.HasPrefix(path, k.path+"[") }
	maps.DeleteFunc(l.origin, func(path, _ string) bool { return isReplaced(path) })
	maps.DeleteFunc(l.references, func(path string, _ []string) bool { return isReplaced(path) })
	l.origin[k.path] = where
	l.forgetEmptied(k.path)
	l.blank = slices.DeleteFunc(l.blank, func(path string) bool { return path == k.path })
	*k.rest = nil // text is one value, which replaces the file's list
	if err := setText(k.value, text); err != nil {
		l.complain(k.path, err.Error())
		l.unreadable = append(l.unreadable, k.path)
	}
}

// Lookup finds a variable in an environment of NAME=value each.
func Lookup(environ []string, name string) (value string, ok bool) {
	for _, entry := range environ {
		if n, value, ok := strings.Cut(entry, "="); ok && n == name {
			return value, true
		}
	}
	return "", false
}
