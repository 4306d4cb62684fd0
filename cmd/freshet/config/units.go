package config

import (
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Bytes is a size.
type Bytes int64

// The binary units, the larger first, so that String finds the shortest form.
var byteUnits = []struct {
	name string
	size Bytes
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}}

// String writes b in the largest binary unit that divides it.
func (b Bytes) String() string {
	for _, u := range byteUnits {
		if b != 0 && b%u.size == 0 {
			return strconv.FormatInt(int64(b/u.size), 10) + u.name
		}
	}
	return strconv.FormatInt(int64(b), 10)
}

// sizePrefixes are the units of a size in lower case, without the optional B.
var sizePrefixes = map[string]int64{
	"": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
}

// ParseBytes reads a size: a number and a unit in any case, or bytes without one. Mi and MiB are
// binary, M and MB decimal. A size such as 0.1KiB is rounded down to whole bytes.
func ParseBytes(text string) (Bytes, error) {
	number := strings.TrimRightFunc(text, unicode.IsLetter)
	unit := sizePrefixes[strings.TrimSuffix(strings.ToLower(text[len(number):]), "b")]
	n, ok := parseDecimal(strings.TrimSpace(number))
	if !ok || unit == 0 || unit == 1 && !n.IsInt() {
		return 0, fmt.Errorf("%q is not a size: write it like 64KiB, 1MiB or 4096", text)
	}
	n.Mul(n, big.NewRat(unit, 1))
	size := new(big.Int).Quo(n.Num(), n.Denom())
	if !size.IsInt64() {
		return 0, fmt.Errorf("%q is larger than any size", text)
	}
	return Bytes(size.Int64()), nil
}

var (
	decimal = regexp.MustCompile(`^\d+(_\d+)*(\.\d+)?([eE]\+?\d\d?)?$`)
	grouped = regexp.MustCompile(`^[1-9]\d{0,2}\.000$`) // one, or a thousand in much of Europe
)

// parseDecimal reads 1.5, 1_000_000 and 1e+06, which is how Helm writes a million, exactly.
func parseDecimal(text string) (*big.Rat, bool) {
	if !decimal.MatchString(text) || grouped.MatchString(text) {
		return nil, false
	}
	return new(big.Rat).SetString(strings.ReplaceAll(text, "_", ""))
}

var durationUnit = regexp.MustCompile(` *[A-Za-z]+ *`)

// shortUnit returns the unit of time.ParseDuration, or d, for a word such as "min" or "Hours".
func shortUnit(word string) string {
	word = strings.TrimSpace(word)
	switch strings.TrimSuffix(strings.ToLower(word), "s") {
	case "msec", "millisecond":
		return "ms"
	case "", "sec", "second":
		return "s"
	case "min", "minute": // not M, which may mean months
		return "m"
	case "h", "hr", "hour":
		return "h"
	case "d", "day":
		return "d"
	}
	return word
}

// ParseDuration reads what time.ParseDuration reads, days (7d, 1d12h) and words (5 min).
// It refuses negative durations, since no setting can have one.
func ParseDuration(text string) (time.Duration, error) {
	if n, err := strconv.ParseFloat(text, 64); err == nil && n != 0 {
		return 0, fmt.Errorf("%q has no unit: write it like %ss or %sm", text, text, text)
	}
	clock := durationUnit.ReplaceAllStringFunc(text, shortUnit)
	var days time.Duration
	if head, tail, ok := strings.Cut(clock, "d"); ok {
		n, err := strconv.ParseUint(head, 10, 16) // 65,535 days do not overflow
		if err != nil {
			return 0, notDuration(text)
		}
		days = time.Duration(n) * 24 * time.Hour
		if clock = tail; clock == "" {
			return days, nil
		}
	}
	d, err := time.ParseDuration(clock)
	if err != nil || days > 0 && strings.ContainsAny(clock[:1], "+-") {
		return 0, notDuration(text)
	}
	if d < 0 {
		return 0, fmt.Errorf("%q is negative", text)
	}
	if days > math.MaxInt64-d {
		return 0, fmt.Errorf("%q is longer than any duration", text)
	}
	return days + d, nil
}

func notDuration(text string) error {
	return fmt.Errorf("%q is not a duration: write it like 500ms, 30s, 5m, 24h or 7d", text)
}

// parseNetwork reads an address, or a network such as 10.0.0.0/8.
func parseNetwork(text string) (netip.Prefix, error) {
	if addr, err := netip.ParseAddr(text); err == nil && addr.Zone() == "" {
		addr = addr.Unmap()
		return netip.PrefixFrom(addr, addr.BitLen()), nil
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return network, fmt.Errorf("%q is not an IP address or CIDR range: write it like 192.0.2.1, 10.0.0.0/8 or 2001:db8::/32", text)
	}
	if network != network.Masked() {
		return network, fmt.Errorf("%q is an address with a length: write %s for the network, or the address alone", text, network.Masked())
	}
	return network, nil
}

// Networks returns the proxies of a configuration that was checked.
func (l *Listen) Networks() []netip.Prefix {
	var networks []netip.Prefix
	for _, text := range l.Proxies {
		if network, err := parseNetwork(text); err == nil {
			networks = append(networks, network)
		}
	}
	return networks
}

// SelfSigned says whether the relay makes its own certificate, and for which names
// besides localhost and its addresses.
type SelfSigned struct {
	On    bool
	Names []string
}

// parseSelfSigned reads true, false, or the names themselves, separated by commas.
func parseSelfSigned(text string) (SelfSigned, error) {
	if on, err := parseSwitch(text); err == nil || text == "" {
		return SelfSigned{On: on}, nil
	}
	names, err := parseList(text)
	return SelfSigned{On: err == nil, Names: names}, err
}

// HTTP3 says which clients learn that there is HTTP/3.
type HTTP3 string

const (
	HTTP3Auto HTTP3 = "auto" // those whose stream broke, while the relay has processors and memory to spare
	HTTP3On   HTTP3 = "on"   // all
	HTTP3Off  HTTP3 = "off"  // none: the relay does not speak it
)

func parseHTTP3(text string) (HTTP3, error) {
	switch on, err := parseSwitch(text); {
	case strings.EqualFold(text, "auto"):
		return HTTP3Auto, nil
	case on:
		return HTTP3On, nil
	case err == nil:
		return HTTP3Off, nil
	}
	return "", fmt.Errorf("%q is not one of auto, on, off", text)
}

// parseList reads a list from one line, as flags and the environment have it.
func parseList(text string) ([]string, error) {
	if text == "" {
		return nil, nil
	}
	list := strings.Split(text, ",")
	for i, item := range list {
		if list[i] = strings.TrimSpace(item); list[i] == "" {
			return nil, fmt.Errorf("%q has an empty item: separate items by one comma", text)
		}
	}
	return list, nil
}

// parseNames is parseList that also accepts the YAML form, [a, "b"]. Otherwise the brackets would
// become part of the names, which would silently match nothing.
func parseNames(text string) ([]string, error) {
	bracketed := strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]")
	first, _, _ := strings.Cut(strings.TrimPrefix(text, "["), "]")
	if address, _ := netip.ParseAddr(first); !bracketed || address.Is6() { // as in [::1],[::2]
		return parseList(text)
	}
	list, err := parseList(strings.TrimSpace(text[1 : len(text)-1]))
	for i, item := range list {
		list[i] = strings.Trim(item, `"'`)
	}
	return list, err
}
