// Package page is the live dashboard of a run, as one self-contained HTML document. Most users don't need it: package web serves it.
//
// Its sources are index.html, style.css and small ES modules, which Join bundles into one document. There is no build step and no
// third-party code.
//
// The page reads GET api/stream, relative to its own URL: JSON lines, each an observe.Update. When the stream ends, the page
// fails over to the same path at another address in Update.Pages. A server must meet two requirements:
//
//   - The stream has the header "Transfer-Encoding: identity", so that net/http ends it by closing the connection. A browser
//     reports a chunked response as an error if the server is killed.
//   - The stream allows any origin and the Authorization header, because pages served by other nodes read it too.
package page

import (
	"bytes"
	"embed"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"sync"
)

//go:embed index.html style.css *.js
var sources embed.FS

// Document returns the page. The caller must not change it.
var Document = sync.OnceValue(func() []byte {
	document, err := Join(sources)
	if err != nil {
		panic("page: " + err.Error())
	}
	return document
})

// Join bundles the page's sources into one document.
func Join(sources fs.FS) ([]byte, error) {
	document, err := fs.ReadFile(sources, "index.html")
	if err != nil {
		return nil, err
	}
	style, err := fs.ReadFile(sources, "style.css")
	if err != nil {
		return nil, err
	}
	script, err := joinModules(sources, "main")
	if err != nil {
		return nil, err
	}
	for _, part := range []struct{ place, content string }{
		{"<!-- style -->", "<style>" + string(style) + "</style>"},
		{"<!-- script -->", `<script type="module">` + script + "</script>"},
	} {
		if !bytes.Contains(document, []byte(part.place)) {
			return nil, fmt.Errorf("index.html has no %s", part.place)
		}
		document = bytes.Replace(document, []byte(part.place), []byte(part.content), 1)
	}
	return document, nil
}

var (
	importLine = regexp.MustCompile(`(?m)^import (\{[^}]*\}) from '\./([a-z]+)\.js';$`)
	exported   = regexp.MustCompile(`(?m)^export ((?:async )?(?:function\*?|const|class) (\w+))`)
)

// joinModules returns the module main and all that it imports as one script. A module becomes a function that is called once and
// returns what the module exports:
//
//	const $scale = (() => { ... return { Scale, label }; })();
func joinModules(sources fs.FS, main string) (string, error) {
	var out strings.Builder
	begun, ended := map[string]bool{}, map[string]bool{}
	var add func(name string) error
	add = func(name string) error {
		if ended[name] {
			return nil
		}
		if begun[name] {
			return fmt.Errorf("%s.js imports itself", name)
		}
		begun[name] = true
		text, err := fs.ReadFile(sources, name+".js")
		if err != nil {
			return err
		}
		for _, imported := range importLine.FindAllSubmatch(text, -1) {
			if err := add(string(imported[2])); err != nil {
				return fmt.Errorf("%s.js: %w", name, err)
			}
		}
		ended[name] = true
		writeModule(&out, name, text)
		return nil
	}
	err := add(main)
	return out.String(), err
}

func writeModule(out *strings.Builder, name string, text []byte) {
	var names []string
	for _, e := range exported.FindAllSubmatch(text, -1) {
		names = append(names, string(e[2]))
	}
	text = importLine.ReplaceAll(text, []byte("const $1 = $$$2;"))
	text = exported.ReplaceAll(text, []byte("$1"))
	fmt.Fprintf(out, "\nconst $%s = (() => {\n%sreturn { %s };\n})();\n", name, text, strings.Join(names, ", "))
}
