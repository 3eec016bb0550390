package dataset

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"image"
	"image/png"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/testutil/transcript"
)

// makeFiles executes the commands of transcripts that write files. The first argument is the file to write.
func (s *script) makeFiles(c transcript.Command) {
	if len(c.Args) == 0 {
		s.Fatalf("unknown command %s", c.Name)
	}
	name, args := c.Args[0], c.Args[1:]
	number := func(text string) int {
		n, err := strconv.Atoi(text)
		must(s, err)
		return n
	}
	octets := func(list []string) []byte { return mapped(list, func(text string) byte { return byte(number(text)) }) }
	var b []byte
	switch c.Name {
	case "file": // NAME TEXT…
		b = []byte(strings.Join(args, "") + c.Input)
	case "append": // NAME TEXT…
		b = append(s.read(name), strings.Join(args, "")+c.Input...)
	case "edit": // NAME ORIGINAL OLD NEW…
		b = []byte(strings.NewReplacer(args[1:]...).Replace(string(s.read(args[0]))))
	case "encode": // NAME ENCODING TEXT
		e, err := charset.Lookup(args[0])
		must(s, err)
		b, err = e.NewEncoder().Bytes([]byte(args[1]))
		must(s, err)
	case "copy": // NAME PATH, which is relative to the package
		var err error
		b, err = os.ReadFile(args[0])
		must(s, err)
	case "cut": // NAME LENGTH, which counts from the end if it is negative
		b = s.read(name)
		b = b[:(number(args[0])+len(b))%len(b)]
	case "flip": // NAME OFFSET, likewise
		b = s.read(name)
		b[(number(args[0])+len(b))%len(b)] ^= 1
	case "gzip": // NAME ORIGINAL
		b = zipped(s, s.read(args[0]))
	case "tar", "zip": // NAME DIRECTORY [PREFIX]
		files := map[string][]byte{}
		must(s, fs.WalkDir(os.DirFS(s.at(args[0])), ".", func(name string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				files[strings.Join(args[1:], "")+name] = s.read(args[0] + "/" + name)
			}
			return err
		}))
		b = map[string]func(testing.TB, map[string][]byte) []byte{"tar": asTar, "zip": asZip}[c.Name](s, files)
	case "png": // NAME WIDTH HEIGHT PIXEL…
		b = asPNG(s, number(args[0]), number(args[1]), args[2:]...)
	case "photo": // NAME KIND: a file that Pillow has written for the tests of package picture
		b = recordedImage(s, args[0])
	case "npy": // NAME TYPE SHAPE BYTE…
		b = append(npyHead(args[0], args[1]), octets(args[2:])...)
	case "idx": // NAME DIMENSIONS BYTE…
		b = idx(mapped(strings.Split(args[0], ","), number), octets(args[1:]))
	case "touch": // NAME…: writes images with a gray pixel, other files with their names, and directories
		for i, name := range c.Args {
			if strings.HasSuffix(name, "/") {
				must(s, os.MkdirAll(s.at(name), 0o755))
				continue
			}
			s.write(name, []byte(name))
			if strings.EqualFold(filepath.Ext(name), ".png") {
				s.write(name, asPNG(s, 1, 1, fmt.Sprintf("%02x", 51*(i%6))))
			}
		}
		return
	case "link": // NAME TARGET
		if err := os.Symlink(s.at(args[0]), s.at(name)); err != nil {
			s.Skip("no symbolic links: ", err)
		}
		return
	case "remove": // NAME
		must(s, os.RemoveAll(s.at(name)))
		return
	default:
		s.Fatalf("unknown command %s", c.Name)
	}
	s.write(name, b)
}

func (s *script) at(name string) string { return filepath.Join(s.dir, filepath.FromSlash(name)) }

func (s *script) read(name string) []byte {
	b, err := os.ReadFile(s.at(name))
	must(s, err)
	return b
}

func (s *script) write(name string, b []byte) { writeFile(s, s.at(name), b) }

func writeFile(t testing.TB, path string, b []byte) {
	t.Helper()
	must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, b, 0o644)))
}

// writeTree puts files into a new directory.
func writeTree(t testing.TB, files map[string][]byte) string {
	t.Helper()
	dir := t.TempDir()
	for name, b := range files {
		writeFile(t, filepath.Join(dir, filepath.FromSlash(name)), b)
	}
	return dir
}

// The following files are not compressed, so that the offsets in messages do not depend on the compressor.

// asPNG returns an image whose pixels repeat the given ones, which are in hexadecimal: 8-bit gray, 16-bit gray or RGB.
func asPNG(t testing.TB, w, h int, pixels ...string) []byte {
	t.Helper()
	all, err := hex.DecodeString(strings.Join(pixels, ""))
	must(t, err)
	all, size := bytes.Repeat(all, w*h), image.Rect(0, 0, w, h)
	var img image.Image
	switch len(pixels[0]) {
	case 2:
		img = &image.Gray{Pix: all, Stride: w, Rect: size}
	case 4:
		img = &image.Gray16{Pix: all, Stride: 2 * w, Rect: size}
	default:
		img = &image.NRGBA{Pix: append(bytes.Join(slices.Collect(slices.Chunk(all, 3)), []byte{255}), 255), Stride: 4 * w, Rect: size}
	}
	var b bytes.Buffer
	must(t, (&png.Encoder{CompressionLevel: png.NoCompression}).Encode(&b, img))
	return withStoredPixels(t, b.Bytes())
}

// inStoredBlocks returns some bytes as a DEFLATE stream without compression. The order of samples and the offsets in
// errors depend on the bytes of their files, and those that package flate writes change with Go.
func inStoredBlocks(content []byte) (stream []byte) {
	for block := range slices.Chunk(content, math.MaxUint16) {
		stream = binary.LittleEndian.AppendUint16(append(stream, 0), uint16(len(block)))
		stream = append(binary.LittleEndian.AppendUint16(stream, ^uint16(len(block))), block...)
	}
	return append(stream, 1, 0, 0, 0xff, 0xff) // an empty last block
}

// withStoredPixels returns a PNG file whose only chunk of pixels has no compression.
func withStoredPixels(t testing.TB, file []byte) []byte {
	t.Helper()
	at := bytes.Index(file, []byte("IDAT"))
	end := at + 4 + int(binary.BigEndian.Uint32(file[at-4:]))
	z, err := zlib.NewReader(bytes.NewReader(file[at+4 : end]))
	must(t, err)
	rows, err := io.ReadAll(z)
	must(t, err)
	chunk := slices.Concat([]byte("IDAT\x78\x01"), inStoredBlocks(rows), file[end-4:end]) // the checksum of the rows stays
	size, sum := uint32(len(chunk)-4), crc32.ChecksumIEEE(chunk)
	head := binary.BigEndian.AppendUint32(slices.Clone(file[:at-4]), size)
	return slices.Concat(head, binary.BigEndian.AppendUint32(chunk, sum), file[end+4:])
}

func zipped(t testing.TB, content []byte) []byte {
	t.Helper()
	file := append([]byte("\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff"), inStoredBlocks(content)...)
	file = binary.LittleEndian.AppendUint32(file, crc32.ChecksumIEEE(content))
	return binary.LittleEndian.AppendUint32(file, uint32(len(content)))
}

func asTar(t testing.TB, files map[string][]byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		must(t, w.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeReg, Size: int64(len(files[name])), Mode: 0o644}))
		_, err := w.Write(files[name])
		must(t, err)
	}
	must(t, w.Close())
	return b.Bytes()
}

func asZip(t testing.TB, files map[string][]byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		f, err := w.CreateHeader(&zip.FileHeader{Name: name})
		must(t, err)
		_, err = f.Write(files[name])
		must(t, err)
	}
	must(t, w.Close())
	return b.Bytes()
}

// npyHead returns the header of an .npy file.
func npyHead(descr, shape string) []byte {
	text := "{'descr': '" + descr + "', 'fortran_order': False, 'shape': (" + shape + "), }\n"
	return append([]byte{0x93, 'N', 'U', 'M', 'P', 'Y', 2, 0, byte(len(text)), 0, 0, 0}, text...)
}

// idx encodes an IDX file of unsigned bytes.
func idx(dims []int, data []byte) []byte {
	b := []byte{0, 0, 0x08, byte(len(dims))}
	for _, d := range dims {
		b = binary.BigEndian.AppendUint32(b, uint32(d))
	}
	return append(b, data...)
}

var recordedImages = sync.OnceValues(func() (all []struct {
	Name string
	File []byte
}, err error) {
	text, err := os.ReadFile("../internal/data/picture/testdata/kinds.json")
	err = errors.Join(err, json.Unmarshal(text, &all))
	return all, err
})

func recordedImage(t testing.TB, kind string) []byte {
	all, err := recordedImages()
	must(t, err)
	for _, img := range all {
		if img.Name == kind {
			return img.File
		}
	}
	t.Fatalf("no image is called %q", kind)
	return nil
}
