package builds

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/dlnode/dlnode/internal/data/buffer"
)

const (
	module      = "github.com/dlnode/dlnode"
	programName = "dlnode"
)

// A Build is the program for one platform. It is held in memory, since an upgrade may replace its file at any time.
type Build struct {
	Platform Platform
	Content  []byte
	Name     string // the first 16 hexadecimal digits of the content's SHA-256

	// These are set only for the running program.
	path     string
	modified time.Time
}

// New returns the build with some content.
func New(p Platform, content []byte) *Build {
	return &Build{Platform: p, Content: content, Name: fmt.Sprintf("%.8x", sha256.Sum256(content))}
}

// readRunning returns the running program.
func readRunning() (_ *Build, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("cannot read the running program: %w", err)
		}
	}()
	name, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if target, err := filepath.EvalSymlinks(name); err == nil { // it fails if the file was deleted
		name = target
	}
	file, err := os.Open("/proc/self/exe") // on Linux, it leads to the running program even if that was replaced
	if err != nil {
		file, err = os.Open(name)
	}
	if err != nil {
		return nil, err
	}
	defer file.Close() // it is only read
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	content := make([]byte, info.Size())
	if _, err := io.ReadFull(file, content); err != nil {
		return nil, err
	}
	about, ok := debug.ReadBuildInfo()
	if !ok {
		return nil, errors.New("it has no build information")
	}
	b := New(platformIn(about), content)
	b.path, b.modified = name, info.ModTime()
	return b, nil
}

// read returns the build in a file, which is the program itself, a compressed tar file, or a zip file such as a wheel.
func read(name string) (*Build, error) {
	content, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	switch {
	case bytes.HasPrefix(content, []byte("\x1f\x8b")):
		content, err = programInTar(content)
	case bytes.HasPrefix(content, []byte("PK")):
		content, err = programInZip(content)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	info, err := buildinfo.Read(bytes.NewReader(content))
	if err != nil || info.Main.Path != module {
		return nil, fmt.Errorf("%s is not a build of dlnode "+
			"(want the program, or an archive or wheel of a release)", name)
	}
	return New(platformIn(info), content), nil
}

func platformIn(info *debug.BuildInfo) Platform {
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	return Platform(settings["GOOS"] + "/" + settings["GOARCH"])
}

var errNoProgram = errors.New("the archive has no file named " + programName)

// maxProgram is the maximum size of the program in an archive, in bytes. A release has less than a fifth of it.
const maxProgram = 512 << 20

// readProgram reads the member of an archive, which fails if it has more than its declared size.
func readProgram(member io.Reader, size uint64) ([]byte, error) {
	if size > maxProgram {
		return nil, fmt.Errorf("%s has %d bytes, the limit is %d", programName, size, maxProgram)
	}
	return buffer.AppendAll(nil, member)
}

func programInTar(archive []byte) ([]byte, error) {
	plain, err := gzip.NewReader(bytes.NewReader(archive))
	if err != nil {
		return nil, err
	}
	for members := tar.NewReader(plain); ; {
		header, err := members.Next()
		if err == io.EOF {
			return nil, errNoProgram
		} else if err != nil {
			return nil, err
		}
		if header.Typeflag == tar.TypeReg && path.Base(header.Name) == programName {
			content, err := readProgram(members, uint64(header.Size))
			if err == nil {
				_, err = io.Copy(io.Discard, plain) // the checksum is at the end
			}
			return content, err
		}
	}
}

func programInZip(archive []byte) ([]byte, error) {
	members, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	if err != nil {
		return nil, err
	}
	for _, member := range members.File {
		if member.Mode().IsRegular() && path.Base(member.Name) == programName {
			content, err := member.Open()
			if err != nil {
				return nil, err
			}
			defer content.Close() // it is only read
			return readProgram(content, member.UncompressedSize64)
		}
	}
	return nil, errNoProgram
}
