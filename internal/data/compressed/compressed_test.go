package compressed

import (
	"bufio"
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func decompress(content []byte) (string, error) {
	in, err := NewReader(bufio.NewReader(bytes.NewReader(content)))
	if err != nil {
		return "", err
	}
	plain, err := io.ReadAll(in)
	return string(plain), err
}

func TestEveryFrameOfAZstdStreamIsRead(t *testing.T) {
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Repeat("1,a\n", 100_000)
	stream := []byte("\x50\x2a\x4d\x18\x04\x00\x00\x00size") // a skippable frame
	stream = encoder.EncodeAll([]byte(text), encoder.EncodeAll([]byte("x,y\n"), stream))
	if got, err := decompress(stream); got != "x,y\n"+text || err != nil {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
	stream[len(stream)-1]++
	if _, err := decompress(stream); err == nil {
		t.Error("a wrong checksum is accepted")
	}
}

func TestALargeWindowIsRejectedWithAdvice(t *testing.T) {
	const twoGiB = "\x28\xb5\x2f\xfd\x00\xa8" + "\x09\x00\x00x"
	if _, err := decompress([]byte(twoGiB)); err == nil || !strings.Contains(err.Error(), "--long=31") {
		t.Errorf("got %v", err)
	}
}

func TestATextThatBeginsLikeBzip2IsPlain(t *testing.T) {
	const text = "BZh9,price\n1,2\n"
	if got, err := decompress([]byte(text)); got != text || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestAStreamCannotExpandWithoutLimit(t *testing.T) {
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	file := bytes.Repeat(encoder.EncodeAll(make([]byte, 4<<20), nil), 256)
	in, err := NewReader(bufio.NewReader(bytes.NewReader(file)))
	if err != nil {
		t.Fatal(err)
	}
	if n, err := io.Copy(io.Discard, in); err != errRatio || n < anyRatio {
		t.Errorf("%d bytes became %d: %v", len(file), n, err)
	}
}
