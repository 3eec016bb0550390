package crc

import (
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func TestTheAlgebraAgreesWithTheStandardLibrary(t *testing.T) {
	const seed = 1
	t.Log("seed", seed)
	of := func(message []byte) uint32 { return crc32.Checksum(message, crc32.MakeTable(crc32.Castagnoli)) }
	message := make([]byte, 4*300)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(message) // it cannot fail
	for words := range len(message)/4 + 1 {
		if got, want := OfZeros(words), of(make([]byte, 4*words)); got != want {
			t.Errorf("%d words of zeros have %08x, want %08x", words, got, want)
		}
		cut := len(message) - 4*words
		if got, want := Join(of(message[:cut]), of(message[cut:]), words), of(message); got != want {
			t.Errorf("with a second part of %d words: %08x, want %08x", words, got, want)
		}
	}
}
