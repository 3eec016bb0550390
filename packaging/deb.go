package main

import (
	"compress/gzip"
	"crypto/md5"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// debControl describes the package. It only suggests the certificates, which are needed to download datasets, since machines without
// Internet access must be able to install it.
const debControl = `Package: dlnode
Version: %s
Section: science
Priority: optional
Architecture: %s
Maintainer: The dlnode authors <dlnode@localhost>
Installed-Size: %d
Suggests: ca-certificates
Description: fault-tolerant distributed deep learning
 dlnode is an elastic, data-parallel trainer for neural networks that runs
 on any number of machines. Nodes may fail, leave and join at
 any time. Training is reproducible: the final model is bit-identical to
 the one that a single machine computes.
`

// writeDeb writes the Debian package of a program: dlnode_VERSION_ARCH.deb. It is an ar archive of a version number, a tar archive
// that describes the package, and one of its contents: see deb(5).
func writeDeb(dir string, s *source, p program, g generated) error {
	contents := debContents(s, p, g)
	control, err := debDescription(s, p, contents)
	if err != nil {
		return err
	}
	deb := []byte("!<arch>\n")
	member := func(name string, data []byte) {
		deb = fmt.Appendf(deb, "%-16s%-12d%-6d%-6d%-8s%-10d`\n%s", name, s.time.Unix(), 0, 0, "100644", len(data), data)
		if len(data)%2 == 1 {
			deb = append(deb, '\n')
		}
	}
	member("debian-binary", []byte("2.0\n"))
	for i, files := range [][]file{control, contents} {
		data, err := tarGz(withParents(inFolder("./", files)), s.time)
		if err != nil {
			return err
		}
		member([]string{"control.tar.gz", "data.tar.gz"}[i], data)
	}
	return os.WriteFile(filepath.Join(dir, fmt.Sprintf("dlnode_%s_%s.deb", s.version, p.arch)), deb, 0o644)
}

// debDescription returns the control files of a package: its fields, the checksums of its contents, and the scripts that run when it
// is installed and removed.
func debDescription(s *source, p program, contents []file) ([]file, error) {
	scripts, err := readFiles(filepath.Join(s.root, "packaging/debian"))
	for i := range scripts {
		scripts[i].mode = 0o755
	}
	size, sums := 0, []byte(nil)
	for _, f := range contents {
		if !strings.HasSuffix(f.name, "/") {
			size, sums = size+len(f.data), fmt.Appendf(sums, "%x  %s\n", md5.Sum(f.data), f.name)
		}
	}
	return append(scripts, file{"control", 0o644, fmt.Appendf(nil, debControl, s.version, p.arch, size/1024)}, file{"md5sums", 0o644, sums}), err
}

// debContents returns the package's files, by their paths below the root directory.
func debContents(s *source, p program, g generated) []file {
	log := fmt.Appendf(nil, "dlnode (%s) unstable; urgency=medium\n\n  * Built from the commit of this version.\n\n -- The dlnode authors <dlnode@localhost>  %s\n",
		s.version, s.time.Format("Mon, 02 Jan 2006 15:04:05 -0700"))
	all := []file{
		{"etc/dlnode/", 0o755, nil},
		{"usr/share/doc/dlnode/copyright", 0o644, []byte(copyright)},
		{"usr/share/doc/dlnode/changelog.gz", 0o644, gzipped(log, gzip.BestCompression)},
	}
	add := func(path string, f file) { all = append(all, file{path, f.mode, f.data}) }
	for _, f := range p.files {
		if f.mode&0o111 != 0 {
			add("usr/bin/"+f.name, f)
		} else {
			add("usr/share/doc/dlnode/"+f.name, f)
		}
	}
	for _, f := range g.manual {
		f.data = gzipped(f.data, gzip.BestCompression)
		add("usr/share/man/man1/"+f.name+".gz", f)
	}
	for _, f := range g.completions {
		switch name, ext, _ := strings.Cut(f.name, "."); ext {
		case "bash":
			add("usr/share/bash-completion/completions/"+name, f)
		case "fish":
			add("usr/share/fish/vendor_completions.d/"+f.name, f)
		default:
			add("usr/share/zsh/vendor-completions/"+f.name, f)
		}
	}
	for _, f := range g.units {
		if name, ok := strings.CutSuffix(f.name, ".sysusers"); ok {
			add("usr/lib/sysusers.d/"+name+".conf", f)
		} else {
			add("lib/systemd/system/"+f.name, f)
		}
	}
	return all
}

const copyright = `Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: dlnode
Comment: The licences of the libraries in the program are in /usr/share/doc/dlnode/LICENSES-OF-LIBRARIES.

Files: *
Copyright: 2026 The dlnode authors
License: Apache-2.0
 On Debian systems, the full text of the Apache License, version 2.0, is in /usr/share/common-licenses/Apache-2.0.
`
