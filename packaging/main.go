// Command packaging builds the release artifacts of dlnode: archives and Python wheels for six platforms, Debian packages, a
// container image, and their checksums. It runs in a checkout; make dist calls it.
//
// The same commit and the same release of Go give the same bytes, in any directory and on any machine: times are the commit's,
// owners are named, and certificates come from a pinned module.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// platforms are those that a release has, as GOOS/GOARCH.
const platforms = "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64,windows/arm64"

func main() {
	root := flag.String("root", "..", "`directory` of the checkout")
	out := flag.String("out", "../dist", "output `directory`; the files of an earlier release in it are deleted")
	only := flag.String("platforms", platforms, "`list` of GOOS/GOARCH")
	wheel := flag.Bool("wheel", false, "write only the wheel for this machine, into an existing directory")
	flag.Parse()
	var err error
	if *wheel {
		err = writeOwnWheel(*root, *out)
	} else {
		err = run(*root, *out, strings.Split(*only, ","))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

func run(root, out string, platforms []string) error {
	src, err := openSource(root)
	if err != nil {
		return err
	}
	if err := emptied(out); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp("", "dlnode-dist-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)

	var programs []program
	for _, name := range platforms {
		fmt.Printf("building %s for %s\n", src.version, name)
		p, err := src.build(name, tmp)
		if err != nil {
			return err
		}
		programs = append(programs, p)
	}
	generated, err := src.generate(tmp)
	if err != nil {
		return err
	}
	var linux []program
	for _, p := range programs {
		if err := writeArchive(out, src, p, append(generated.archived(p.os), p.files...)); err != nil {
			return err
		}
		if err := writeWheel(out, src, p, generated); err != nil {
			return err
		}
		if p.os == "linux" {
			linux = append(linux, p)
			if err := writeDeb(out, src, p, generated); err != nil {
				return err
			}
		}
	}
	if len(linux) > 0 {
		if err := writeImage(filepath.Join(out, "dlnode_"+src.version+"_image.tar"), src, linux); err != nil {
			return err
		}
	}
	if err := writeSums(out); err != nil {
		return err
	}
	notes := releaseNotes(src, programs)
	fmt.Print("\n" + notes)
	return os.WriteFile(filepath.Join(out, "NOTES.md"), []byte(notes), 0o644)
}

// emptied makes a directory and deletes the files of an earlier release in it. It deletes nothing else.
func emptied(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	old, err := os.ReadDir(dir)
	for _, f := range old {
		if name := f.Name(); !strings.HasPrefix(name, "dlnode_") && !strings.HasPrefix(name, "dlnode-") && name != "SHA256SUMS" && name != "NOTES.md" {
			return fmt.Errorf("%s contains %s, which is not a release artifact: choose another -out", dir, name)
		}
		err = errors.Join(err, os.Remove(filepath.Join(dir, f.Name())))
	}
	return err
}
