package agree

import "testing"

// BenchmarkFollowMessage encodes and decodes a request of the kind that a repair sends for each topic.
func BenchmarkFollowMessage(b *testing.B) {
	plain := Follow{Topic: "idle/12345", Lineage: Lineage{{1 << 60, 1}, {1<<60 + 1<<32, 2}}, Head: 1, Serial: 7}
	extended := plain
	extended.birth, extended.unusedFor = birth{1_700_000_000_000, 1 << 60}, 5000
	for name, m := range map[string]Message{"plain": plain, "optional fields": extended} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			buffer := make([]byte, 0, 1024)
			for b.Loop() {
				if _, err := ParseMessage(AppendMessage(buffer, m), 0); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
