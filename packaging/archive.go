package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"time"
)

// writeArchive writes the archive of a platform: a zip file for Windows, else a compressed tar. All is in one folder.
func writeArchive(dir string, s *source, p program, files []file) error {
	sortFiles(files)
	folder := fmt.Sprintf("dlnode_%s_%s_%s", s.version, p.os, p.arch)
	files = inFolder(folder+"/", files)
	pack, suffix := tarGz, ".tar.gz"
	if p.os == "windows" {
		pack, suffix = zipOf, ".zip"
	}
	data, err := pack(files, s.time)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, folder+suffix), data, 0o644)
}

// tarOf returns a tar archive in which all files belong to root and have the same time.
func tarOf(files []file, at time.Time) ([]byte, error) {
	var b bytes.Buffer
	t := tar.NewWriter(&b)
	for _, f := range files {
		h := &tar.Header{Name: f.name, Mode: int64(f.mode), Size: int64(len(f.data)), ModTime: at, Uname: "root", Gname: "root"}
		if err := t.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := t.Write(f.data); err != nil {
			return nil, err
		}
	}
	err := t.Close()
	return b.Bytes(), err
}

// tarGz is tarOf with compression.
func tarGz(files []file, at time.Time) ([]byte, error) {
	data, err := tarOf(files, at)
	return gzipped(data, gzip.DefaultCompression), err
}

// gzipped compresses without a time or a name.
func gzipped(data []byte, level int) []byte {
	var b bytes.Buffer
	z, _ := gzip.NewWriterLevel(&b, level) // the level is valid, and writes to memory don't fail
	z.Write(data)
	z.Close()
	return b.Bytes()
}

// zipOf returns a zip archive in which all files have the same time. PyPI rejects the data descriptors of a streamed archive, so each file
// is compressed before its header is written.
func zipOf(files []file, at time.Time) ([]byte, error) {
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for _, f := range files {
		const gzipHeader, gzipTrailer, version20 = 10, 8, 20
		packed := gzipped(f.data, gzip.DefaultCompression)
		packed = packed[gzipHeader : len(packed)-gzipTrailer]
		h := &zip.FileHeader{
			Name: f.name, Method: zip.Deflate, CreatorVersion: version20, ReaderVersion: version20,
			CRC32: crc32.ChecksumIEEE(f.data), CompressedSize64: uint64(len(packed)), UncompressedSize64: uint64(len(f.data)),
		}
		h.SetMode(f.mode)
		//lint:ignore SA1019 CreateRaw writes only the fields that this method sets
		h.SetModTime(at)
		entry, err := z.CreateRaw(h)
		if err != nil {
			return nil, err
		}
		if _, err := entry.Write(packed); err != nil {
			return nil, err
		}
	}
	err := z.Close()
	return b.Bytes(), err
}
