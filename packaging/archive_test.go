package main

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"testing"
	"time"
)

func TestAWheelHasNoDataDescriptors(t *testing.T) {
	const descriptor = 1 << 3
	at := time.Date(2026, 3, 4, 5, 6, 8, 0, time.UTC)
	wheel, err := zipOf([]file{{name: "a", mode: 0o755, data: []byte("content")}}, at)
	if err != nil {
		t.Fatal(err)
	}
	z, err := zip.NewReader(bytes.NewReader(wheel), int64(len(wheel)))
	if err != nil {
		t.Fatal(err)
	}
	content, err := fs.ReadFile(z, "a")
	if f := z.File[0]; err != nil || string(content) != "content" || f.Flags&descriptor != 0 || f.Mode() != 0o755 || !f.Modified.Equal(at) {
		t.Errorf("got %q (%v) with the header %+v", content, err, f.FileHeader)
	}
}
