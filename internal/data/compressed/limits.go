package compressed

import (
	"bufio"
	"fmt"
	"io"
)

// The format of gzip limits its ratio to 1,032, but a few kilobytes of zstd or bzip2 can hold gigabytes.
const (
	maxRatio = 2048      // of the decompressed size to the compressed one; tables and texts have 3 to 100
	anyRatio = 256 << 20 // decompressed bytes that are allowed in addition
)

var errRatio = fmt.Errorf("it expands to more than the limit of %d times its size "+
	"(if you trust the file, decompress it first)", maxRatio)

// counter counts the bytes that a decoder reads. It is an [io.ByteReader], so that the decoder adds no buffer.
type counter struct {
	in   *bufio.Reader
	read int64
}

func (c *counter) Read(p []byte) (int, error) {
	n, err := c.in.Read(p)
	c.read += int64(n)
	return n, err
}

func (c *counter) ReadByte() (byte, error) {
	c.read++
	return c.in.ReadByte()
}

// bounded is the output of a decoder, which fails once it is out of proportion to the input.
type bounded struct {
	decoder io.Reader
	input   *counter
	written int64
}

func (b *bounded) Read(p []byte) (int, error) {
	if b.written > anyRatio+maxRatio*b.input.read {
		return 0, errRatio
	}
	n, err := b.decoder.Read(p)
	b.written += int64(n)
	return n, err
}
