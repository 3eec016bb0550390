package checkpoint

import (
	"bytes"
	"fmt"
	"io"
)

// BlobSize returns the length of a blob, given a prefix that contains its manifest. It verifies nothing, so use it only to show progress.
func BlobSize(prefix []byte) (int64, error) {
	rest := &io.LimitedReader{R: bytes.NewReader(prefix), N: int64(len(prefix))}
	m, err := readBlobHead(rest)
	if err != nil {
		return 0, fmt.Errorf("checkpoint: read the manifest of a blob: %w", err)
	}
	size := int64(len(prefix)) - rest.N
	for _, f := range m.Files {
		size += f.Size
	}
	return size, nil
}
