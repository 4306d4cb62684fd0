package cluster

import (
	"net"
	"strings"
	"testing"

	"freshet/cluster/agree"
)

func TestMetadata(t *testing.T) {
	d := metadata{protocol: 1, role: agree.Hub, state: agree.Draining, region: "eu-west", link: "10.0.0.1:7947", settings: 1 << 40}
	b := d.append(nil)
	got, err := parseMetadata(append(b, "of a later version"...))
	if err != nil || got != d {
		t.Errorf("%+v, %v", got, err)
	}
	for n := range len(b) - 8 { // an earlier version has no settings
		if got, err := parseMetadata(b[:n]); err == nil {
			t.Errorf("%d of %d bytes read as %+v", n, len(b), got)
		}
	}
	open := metadata{link: "[::]:7947"}.member("a", net.IPv4(10, 1, 2, 3))
	if open.Link != "10.1.2.3:7947" {
		t.Errorf("an unspecified host becomes %q", open.Link)
	}
}

// Each version begins with the bytes of the one before, which older relays read.
func TestGoldenMetadata(t *testing.T) {
	d := metadata{protocol: 1, role: agree.Hub, state: agree.Ready, region: "eu", link: ":1", settings: 5}
	second := d
	second.maxProtocol, second.version = 2, "v"
	third := second
	third.features = 7
	fourth := third
	fourth.feeds = 9
	const common = "\x01\x01\x02\x02eu\x02:1\x00\x00\x00\x00\x00\x00\x00\x05"
	for want, d := range map[string]metadata{
		"\x01" + common:               d,
		"\x02" + common + "\x02\x01v": second,
		"\x03" + common + "\x02\x01v\x00\x00\x00\x00\x00\x00\x00\x07":                                 third,
		"\x04" + common + "\x02\x01v\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x00\x00\x00\x00\x09": fourth,
	} {
		if got := string(d.append(nil)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got, err := parseMetadata([]byte(want)); got != d || err != nil {
			t.Errorf("%q reads as %+v, %v", want, got, err)
		}
	}
}

// What gossip cannot carry is refused before anything starts. The error names the field.
func TestNames(t *testing.T) {
	long := strings.Repeat("x", maxName+1)
	for _, c := range []struct {
		m    *Members
		link string
		want string
	}{
		{&Members{Name: "a"}, "10.0.0.1:7947", ""},
		{&Members{Name: long[1:], Region: long[1:], Cluster: strings.Repeat("l", 255)}, "[fe80::1]:7947", ""},
		{&Members{}, "", "cluster.name is empty"},
		{&Members{Name: long}, "", "cluster.name has 129 bytes, at most 128"},
		{&Members{Name: "a", Region: long}, "", "cluster.region has 129 bytes, at most 128"},
		{&Members{Name: "a", Cluster: strings.Repeat("l", 256)}, "", "cluster.label has 256 bytes, at most 255"},
		{&Members{Name: "a\r\nb"}, "", `cluster.name "a\r\nb" is not one word`},
		{&Members{Name: "a", Region: "eu west"}, "", `cluster.region "eu west" is not one word`},
		{&Members{Name: "a"}, strings.Repeat("h", 600) + ":7947", "cluster.links"},
	} {
		c.m.linkAddress = c.link
		err := c.m.check()
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.m, err, c.want)
		}
		if n := len(c.m.metadata().append(nil)); err == nil && n > maxMetadata {
			t.Errorf("%d bytes of metadata passed", n)
		}
	}
}

func FuzzMetadata(f *testing.F) {
	f.Add(metadata{region: "eu", link: "a:1"}.append(nil))
	f.Add(metadata{maxProtocol: 2, version: "v", features: 7}.append(nil))
	f.Add(metadata{maxProtocol: 2, features: 7, feeds: 9}.append(nil))
	f.Add([]byte{1, 1, 0, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		d, err := parseMetadata(b)
		if err != nil {
			return
		}
		if again, err := parseMetadata(d.append(nil)); err != nil || again != d {
			t.Errorf("%+v, then %+v, %v", d, again, err)
		}
	})
}
