package transform

import (
	"fmt"
	"hash/crc32"

	"github.com/itchyny/gojq"
)

// withCRC32 defines crc32: the IEEE checksum of a string's UTF-8 bytes, unsigned. Exchanges verify order
// books with it.
var withCRC32 = gojq.WithFunction("crc32", 0, 0, func(input any, _ []any) any {
	text, ok := input.(string)
	if !ok {
		return fmt.Errorf("crc32 needs a string, not %s", gojq.TypeOf(input))
	}
	return int(crc32.ChecksumIEEE([]byte(text)))
})
