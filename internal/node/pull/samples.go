package pull

import (
	"context"
	"fmt"

	"github.com/klauspost/compress/s2"

	"github.com/dlnode/dlnode/dataset"
)

// Parts of the dataset's files travel compressed, because texts are stored with their padding, which is often most of their bytes. S2 is
// faster than a network, also on samples that don't shrink.

// Compress returns a part of a file as it is sent.
func Compress(part []byte) []byte {
	//lint:ignore SA1019 its successor MinLZ takes at most 8 MiB, and a loan may have more
	return s2.Encode(nil, part)
}

// CompressedLimit returns the largest size in which a part of some bytes is sent.
func CompressedLimit(length int) int64 { return int64(s2.MaxEncodedLen(length)) }

// Decompress writes a part to the start of dst, and returns its length.
func Decompress(dst, sent []byte) (int, error) {
	if n, err := s2.DecodedLen(sent); err == nil && n > len(dst) {
		return 0, fmt.Errorf("got %d bytes, want at most %d", n, len(dst))
	}
	part, err := s2.Decode(dst, sent)
	return len(part), err
}

// AnswerData serves [Data]: a compressed part of a file, or the whole file if length is 0.
func AnswerData(ctx context.Context, data *dataset.Share, name string, offset int64, length int) ([]byte, error) {
	if length == 0 {
		return data.Whole(ctx, name, Data.Limit, func([]byte) error { return nil })
	}
	blob := make([]byte, length)
	n, err := data.Part(ctx, name, offset, blob, func(int) error { return nil })
	return Compress(blob[:n]), err
}
