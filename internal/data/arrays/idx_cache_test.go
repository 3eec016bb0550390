package arrays

import (
	"bytes"
	"compress/gzip"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/files"
)

func TestACompressedFileIsDecompressedOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "images.gz")
	plain := []byte{0, 0, idxUbyte, 2, 0, 0, 0, 3, 0, 0, 0, 2, 1, 2, 3, 4, 5, 6}
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := z.Write(plain); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	write := func(path string, b []byte) {
		t.Helper()
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	read := func() error {
		t.Helper()
		x, err := ReadCachedIDX(path, slog.New(slog.DiscardHandler))
		if err == nil && (!slices.Equal(x.Dims, []int{3, 2}) || !bytes.Equal(x.Data, plain[12:])) {
			t.Errorf("got %v %v", x.Dims, x.Data)
		}
		return err
	}
	write(path, b.Bytes())
	if err := read(); err != nil {
		t.Fatal(err)
	}
	copied := path[:len(path)-len(".gz")]
	if got, err := os.ReadFile(copied); err != nil || !bytes.Equal(got, plain) {
		t.Fatalf("the copy has %v (%v), want %v", got, err, plain)
	}

	// Only the copy is read: nothing but its end is left of the compressed file.
	end := slices.Concat(make([]byte, b.Len()-8), b.Bytes()[b.Len()-8:])
	write(path, end)
	if err := read(); err != nil {
		t.Errorf("with a copy: %v", err)
	}
	corrupt := slices.Clone(plain)
	corrupt[13]++
	write(copied, corrupt)
	if err := read(); err == nil {
		t.Error("a corrupt copy was believed")
	}

	write(path, b.Bytes())
	if err := read(); err != nil {
		t.Errorf("with a corrupt copy: %v", err)
	}
	if got, err := os.ReadFile(copied); err != nil || !bytes.Equal(got, plain) {
		t.Errorf("the corrupt copy was not replaced: %v (%v)", got, err)
	}
}

func TestAPartlyDecompressedFileIsRemovedOnceNobodyWritesIt(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "images.gz")
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := z.Write([]byte{0, 0, idxUbyte, 1, 0, 0, 0, 1, 9}); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	half := filepath.Join(dir, ".images.123.part") // as a killed process leaves it
	for _, path := range []string{path, half, half + ".lock"} {
		if err := os.WriteFile(path, b.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	writer, err := files.LockTemp(half + ".lock")
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("no locks here")
	} else if err != nil {
		t.Fatal(err)
	}
	for _, writing := range []bool{true, false} {
		if !writing {
			if err := writer.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := ReadCachedIDX(path, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(half); (err == nil) != writing {
			t.Errorf("while a process writes it (%v), the file has %v", writing, err)
		}
	}
}

func TestACacheThatCannotBeWrittenIsRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "images.gz")
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := z.Write([]byte{0, 0, idxUbyte, 1, 0, 0, 0, 1, 9}); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, b.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(path[:len(path)-len(".gz")], 0o700); err != nil { // in place of the copy
		t.Fatal(err)
	}
	x, err := ReadCachedIDX(path, slog.New(slog.DiscardHandler))
	if err != nil || !bytes.Equal(x.Data, []byte{9}) {
		t.Errorf("got %v, %v", x, err)
	}
}

func TestACorruptIDXFileIsReportedWithTheOffset(t *testing.T) {
	for file, want := range map[string]string{
		"PK\x03\x04":                         "offset 0: IDX magic starts with 50 4b",
		"\x00\x00\x0d\x01":                   "offset 2: IDX element type is 0x0d",
		"\x00\x00\x08\x09":                   "offset 3: IDX has 9 dimensions",
		"\x00\x00\x08\x01\x00\x00\x00\x00":   "offset 4: zero samples",
		"\x00\x00\x08\x01\x00\x00\x00\x01ab": "offset 9: trailing bytes",
	} {
		if _, err := DecodeIDX(strings.NewReader(file), MaxIDXBytes); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}
