package archive

import (
	"strings"
)

// hidden reports whether a file is hidden, or in a hidden directory.
func hidden(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		if strings.HasPrefix(part, ".") || part == "__MACOSX" {
			return true
		}
	}
	return false
}

// systemFiles lists, in lower case, the non-hidden files and directories that operating systems and NAS devices create.
var systemFiles = map[string]bool{
	"thumbs.db": true, "ehthumbs.db": true, "ehthumbs_vista.db": true, "desktop.ini": true, "$recycle.bin": true, "recycler": true,
	"system volume information": true, "found.000": true, "picasa.ini": true, // Windows
	"icon\r": true, "network trash folder": true, "temporary items": true, // macOS
	"@eadir": true, "@tmp": true, "#recycle": true, "#snapshot": true, // Synology
	"@__thumb": true, "@recycle": true, "@recently-snapshot": true, // QNAP
	"lost+found": true, "__pycache__": true,
}

// LeftBehind reports whether name is a system file or is inside a system directory: hidden files, thumbnail caches, recycle bins
// and the like.
func LeftBehind(name string) bool { return hidden(name) || isSystemFile(name) }

// isSystemFile reports whether name or one of its parent directories is a non-hidden system file.
func isSystemFile(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		part = strings.ToLower(part)
		// The last two are metadata files that Windows and Synology store next to a file.
		if systemFiles[part] || strings.HasSuffix(part, ":zone.identifier") || strings.Contains(part, "@syno") {
			return true
		}
	}
	return false
}
