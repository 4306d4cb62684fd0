package h3

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"sync/atomic"

	"github.com/quic-go/quic-go"
)

const (
	// connectionIDBytes must stay the same in all releases. Packets do not state the length, so a relay needs it
	// to send stateless resets for the connections of its predecessor.
	connectionIDBytes = 4
	// feistelRounds is the number that FF1 has (NIST SP 800-38G).
	feistelRounds = 10
)

// connectionIDs makes ids that repeat only after 2^32 others. Those of quic-go are random, so some of a
// crowd's collide, and one of the two connections then times out.
//
// An id is a counter under a secret permutation, so that an observer cannot link two ids (RFC 9000, section 5.1).
type connectionIDs struct {
	cipher cipher.Block
	issued atomic.Uint32
}

func newConnectionIDs() *connectionIDs {
	var key [16]byte
	rand.Read(key[:])
	block, _ := aes.NewCipher(key[:]) // fails only for a key of another length
	return &connectionIDs{cipher: block}
}

func (*connectionIDs) ConnectionIDLen() int { return connectionIDBytes }

func (c *connectionIDs) GenerateConnectionID() (quic.ConnectionID, error) {
	var id [connectionIDBytes]byte
	binary.BigEndian.PutUint32(id[:], c.permute(c.issued.Add(1)))
	return quic.ConnectionIDFromBytes(id[:]), nil
}

// permute is a Feistel network with AES as its round function.
func (c *connectionIDs) permute(n uint32) uint32 {
	left, right := uint16(n>>16), uint16(n)
	var block [aes.BlockSize]byte
	for round := range byte(feistelRounds) {
		block = [aes.BlockSize]byte{round, byte(right >> 8), byte(right)}
		c.cipher.Encrypt(block[:], block[:])
		left, right = right, left^binary.BigEndian.Uint16(block[:])
	}
	return uint32(left)<<16 | uint32(right)
}
