package page

import (
	"bytes"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

func TestThePageIsSmallAndLoadsNothing(t *testing.T) {
	document := Document()
	if size := len(document); size > 200_000 {
		t.Errorf("the page has %d bytes", size)
	}
	for _, link := range regexp.MustCompile(`(?:src|href)="([^"]*)"`).FindAllSubmatch(document, -1) {
		if !bytes.HasPrefix(link[1], []byte("data:")) {
			t.Errorf("the page loads %s", link[1])
		}
	}
	if found := regexp.MustCompile(`@import|url\(`).Find(document); found != nil {
		t.Errorf("the style has %s", found)
	}
}

func TestUsersTextsCannotBecomeMarkup(t *testing.T) {
	if found := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\(|new Function`).Find(Document()); found != nil {
		t.Errorf("the page uses %s", found)
	}
}

func TestModulesComeBeforeThoseThatImportThem(t *testing.T) {
	document := join(t, map[string]string{
		"main.js":  "import { a, f } from './one.js';\nimport { b } from './two.js';\nconsole.log(a, b, f());\n",
		"one.js":   "import { b } from './two.js';\nexport const a = b + 1;\nexport function f() {}\n",
		"two.js":   "export const b = 1;\nconst a = 0;\n",
		"other.js": "console.log('nobody imports this');\n",
	})
	if strings.Contains(document, "nobody") || strings.Contains(document, "import") || strings.Contains(document, "export") {
		t.Errorf("the page is %s", document)
	}
	order := regexp.MustCompile(`const \$(\w+)`).FindAllString(document, -1)
	if got := strings.Join(order, " "); got != "const $two const $one const $main" {
		t.Errorf("the modules are %s", got)
	}
	if !strings.Contains(document, "const { a, f } = $one;") || !strings.Contains(document, "return { a, f };") {
		t.Errorf("module one isn't connected with main: %s", document)
	}
}

func TestCircularImportsAreRejected(t *testing.T) {
	_, err := Join(files(map[string]string{"main.js": "import { a } from './one.js';\n", "one.js": "import { b } from './main.js';\n"}))
	if err == nil || err.Error() != "main.js: one.js: main.js imports itself" {
		t.Errorf("error %v", err)
	}
}

func files(modules map[string]string) fstest.MapFS {
	all := fstest.MapFS{"index.html": {Data: []byte("<!-- style --><!-- script -->")}, "style.css": {}}
	for name, text := range modules {
		all[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return all
}

func join(t *testing.T, modules map[string]string) string {
	t.Helper()
	document, err := Join(files(modules))
	if err != nil {
		t.Fatal(err)
	}
	return string(bytes.TrimSpace(document))
}
