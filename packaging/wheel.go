package main

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// wheelTags lists the platform tags of each wheel. The program is static, so one wheel serves glibc and musl. Go needs macOS 12.
var wheelTags = map[string]string{
	"linux/amd64":   "manylinux2014_x86_64.manylinux_2_17_x86_64.musllinux_1_1_x86_64",
	"linux/arm64":   "manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64",
	"darwin/amd64":  "macosx_12_0_x86_64",
	"darwin/arm64":  "macosx_12_0_arm64",
	"windows/amd64": "win_amd64",
	"windows/arm64": "win_arm64",
}

// wheelMetadata has no upper bounds, so that pip can meet those of TensorFlow, which also has no build for Python 3.15.
// From filelock 3.30, a forked worker gives up the locks of its parent.
const wheelMetadata = `Metadata-Version: 2.4
Name: dlnode
Version: %s
Summary: Fault-tolerant, data-parallel, reproducible deep learning on CPUs
License-Expression: Apache-2.0
Requires-Python: >=3.14
Requires-Dist: blake3>=1.0.8
Requires-Dist: filelock>=3.30.3
Requires-Dist: numpy>=2.3.2
Requires-Dist: platformdirs>=3
Requires-Dist: protobuf>=4.25
Requires-Dist: safetensors>=0.6.2
Requires-Dist: xxhash>=3.6
`

// writeWheel writes the Python wheel of a program, if its platform has a tag. pip installs the program as a script, so it is on PATH
// and starts without Python. See https://packaging.python.org/specifications/binary-distribution-format/.
func writeWheel(dir string, s *source, p program, g generated) error {
	tags, ok := wheelTags[p.platform()]
	if !ok {
		return nil
	}
	version := strings.ReplaceAll(s.version, "-", "") // PEP 440 writes 1.2.0-rc1 as 1.2.0rc1
	name, info := "dlnode-"+version, "dlnode-"+version+".dist-info/"
	files, err := pythonFiles(s)
	if err != nil {
		return err
	}
	metadata := fmt.Appendf(nil, wheelMetadata, version)
	for _, f := range slices.Concat(p.files, g.texts) {
		if f.mode&0o111 != 0 {
			f.name = name + ".data/scripts/" + f.name
		} else {
			metadata = fmt.Appendf(metadata, "License-File: %s\n", f.name)
			f.name = info + "licenses/" + f.name
		}
		files = append(files, f)
	}
	wheel := []byte("Wheel-Version: 1.0\nGenerator: dlnode\nRoot-Is-Purelib: false\n")
	for tag := range strings.SplitSeq(tags, ".") {
		wheel = fmt.Appendf(wheel, "Tag: py3-none-%s\n", tag)
	}
	files = append(files, file{info + "METADATA", 0o644, metadata}, file{info + "WHEEL", 0o644, wheel})
	data, err := zipOf(append(files, record(info+"RECORD", files)), s.time)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name+"-py3-none-"+tags+".whl"), data, 0o644)
}

// writeOwnWheel builds the program for this machine, and writes its wheel.
func writeOwnWheel(root, out string) error {
	const platform = runtime.GOOS + "/" + runtime.GOARCH
	if _, ok := wheelTags[platform]; !ok {
		return fmt.Errorf("there is no wheel for %s", platform)
	}
	s, err := openSource(root)
	if err != nil {
		return err
	}
	tmp, err := os.MkdirTemp("", "dlnode-wheel-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	p, err := s.build(platform, tmp)
	if err != nil {
		return err
	}
	g, err := s.generate(tmp)
	if err != nil {
		return err
	}
	return writeWheel(out, s, p, g)
}

// pythonFiles returns the files of the Python package, in the order of their names.
func pythonFiles(s *source) (files []file, err error) {
	dir := os.DirFS(filepath.Join(s.root, "python"))
	err = fs.WalkDir(dir, "dlnode", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".py") && entry.Name() != "py.typed" {
			return err
		}
		text, err := fs.ReadFile(dir, name)
		files = append(files, file{name, 0o644, text})
		return err
	})
	return files, err
}

// record returns the file of a wheel that lists its files with their hashes and sizes.
func record(name string, files []file) file {
	var text []byte
	for _, f := range files {
		sum := sha256.Sum256(f.data)
		text = fmt.Appendf(text, "%s,sha256=%s,%d\n", f.name, base64.RawURLEncoding.EncodeToString(sum[:]), len(f.data))
	}
	return file{name, 0o644, append(text, name+",,\n"...)}
}
