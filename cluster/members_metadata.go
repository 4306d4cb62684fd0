package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/hashicorp/memberlist"

	"freshet/cluster/agree"
)

// metadata is what gossip says of a relay beside its name and address. On the wire it is a version, the three small values, and each text
// behind its length. Later versions only add to the end, and readers ignore what they do not know. So old and new relays work together
// during an upgrade.
type metadata struct {
	protocol uint8
	role     agree.Role
	state    agree.State
	region   string
	link     string // address; an empty or unspecified host means the relay's gossip address
	settings uint64 // see Node.Settings; 0: unknown

	// Since version 2.
	maxProtocol uint8  // 0: the metadata has version 1
	version     string // of the program

	// Since version 3.
	features agree.Features // 0: the metadata has an earlier version

	// Since version 4.
	feeds uint64 // see Node.FeedSettings; 0: unknown
}

const metadataVersion = 1

const (
	maxMetadata = memberlist.MetaMaxSize // 512
	maxVersion  = 64                     // bytes of the program's version
	maxName     = 128                    // bytes of a relay's or a region's name; every gossip packet has the relay's name
)

func (m *Members) metadata() metadata {
	m.mu.Lock()
	defer m.mu.Unlock()
	return metadata{m.Protocol, m.Role, m.state, m.Region, m.linkAddress, m.settings, m.maxProtocol, m.version[:min(len(m.version), maxVersion)], agree.SupportedFeatures(), m.feeds}
}

// check returns an error if gossip cannot carry what this relay says of itself.
func (m *Members) check() error {
	for _, f := range [...]struct {
		field, text string
		most        int
	}{{"cluster.name", m.Name, maxName}, {"cluster.region", m.Region, maxName}, {"cluster.label", m.Cluster, memberlist.LabelMaxSize}} {
		if len(f.text) > f.most {
			return fmt.Errorf("%s has %d bytes, at most %d are allowed", f.field, len(f.text), f.most)
		}
		if strings.ContainsFunc(f.text, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return fmt.Errorf("%s %q is not one word of visible ASCII characters", f.field, f.text)
		}
	}
	if m.Name == "" {
		return errors.New("cluster.name is empty")
	}
	if n := len(m.metadata().append(nil)); n > maxMetadata {
		return fmt.Errorf("cluster.links: the address %q is too long: with cluster.region it takes %d bytes in gossip, at most %d fit", m.linkAddress, n, maxMetadata)
	}
	return nil
}

// wireVersion returns the oldest version that has all of d.
func (d metadata) wireVersion() uint8 {
	switch {
	case d.maxProtocol == 0:
		return metadataVersion
	case d.feeds != 0:
		return 4
	case d.features != 0:
		return 3
	}
	return 2
}

func (d metadata) append(b []byte) []byte {
	version := d.wireVersion()
	b = append(b, version, d.protocol, uint8(d.role), uint8(d.state))
	for _, s := range [...]string{d.region, d.link} {
		b = binary.AppendUvarint(b, uint64(len(s)))
		b = append(b, s...)
	}
	if d.settings != 0 || version >= 2 {
		b = binary.BigEndian.AppendUint64(b, d.settings)
	}
	if version >= 2 {
		b = append(append(b, d.maxProtocol, uint8(len(d.version))), d.version...)
	}
	if version >= 3 {
		b = binary.BigEndian.AppendUint64(b, uint64(d.features))
	}
	if version >= 4 {
		b = binary.BigEndian.AppendUint64(b, d.feeds)
	}
	return b
}

var errMetadata = errors.New("not a relay's metadata")

func parseMetadata(b []byte) (metadata, error) {
	if len(b) < 4 || b[0] < metadataVersion || agree.Role(b[2]) > agree.Edge || agree.State(b[3]) > agree.Draining {
		return metadata{}, errMetadata
	}
	d := metadata{protocol: b[1], role: agree.Role(b[2]), state: agree.State(b[3])}
	version := b[0]
	b = b[4:]
	for _, s := range [...]*string{&d.region, &d.link} {
		n, size := binary.Uvarint(b)
		if size <= 0 || n > uint64(len(b)-size) {
			return metadata{}, errMetadata
		}
		*s = string(b[size : size+int(n)])
		b = b[size+int(n):]
	}
	if len(b) >= 8 { // missing in earlier versions
		d.settings = binary.BigEndian.Uint64(b)
	}
	if version >= 2 {
		if len(b) < 10 || b[8] == 0 || int(b[9]) > len(b)-10 {
			return metadata{}, errMetadata
		}
		d.maxProtocol, d.version = b[8], string(b[10:][:b[9]])
		b = b[10+len(d.version):]
	}
	if version >= 3 {
		if len(b) < 8 {
			return metadata{}, errMetadata
		}
		d.features = agree.Features(binary.BigEndian.Uint64(b))
		b = b[8:]
	}
	if version >= 4 {
		if len(b) < 8 {
			return metadata{}, errMetadata
		}
		d.feeds = binary.BigEndian.Uint64(b)
	}
	return d, nil
}

// member returns the relay with this metadata, its name and its address.
func (d metadata) member(name string, addr net.IP) Member {
	link := d.link
	if host, port, err := net.SplitHostPort(link); err == nil {
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			link = net.JoinHostPort(addr.String(), port)
		}
	}
	return Member{
		Member:   agree.Member{Name: name, Region: d.region, Role: d.role, State: d.state, MaxProtocol: max(d.protocol, d.maxProtocol), Features: d.features},
		Link:     link,
		Protocol: d.protocol,
		Version:  d.version,
		settings: d.settings,
		feeds:    d.feeds,
	}
}
