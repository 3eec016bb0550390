// Shoot takes screenshots of live pages at desktop and phone widths, in the light and dark themes:
//
//	go run ./shoot -out DIR http://127.0.0.1:7001/run/
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/dlnode/dlnode/observe/web/browser"
)

var (
	out     = flag.String("out", ".", "directory for the screenshots")
	widths  = flag.String("widths", "1440,390", "widths in pixels")
	colours = flag.String("colours", "light,dark", "colours that the system prefers")
	hover   = flag.Float64("hover", 0, "place of the mouse over the first curves, from 0 (left) to 1; 0 is none")
	first   = flag.Bool("first", false, "only the first screen")
	script  = flag.String("do", "", "JavaScript to run before")
)

func main() {
	flag.Parse()
	ctx, stop := browser.Start(context.Background())
	defer stop()
	console := browser.Listen(ctx)
	for _, address := range flag.Args() {
		for width := range strings.SplitSeq(*widths, ",") {
			for colour := range strings.SplitSeq(*colours, ",") {
				if err := shoot(ctx, address, width, colour); err != nil {
					log.Fatalf("%s, %s, %s: %v", address, width, colour, err)
				}
			}
		}
	}
	complaints, err := console.Complaints(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, c := range complaints {
		fmt.Println(c)
	}
}

func shoot(ctx context.Context, address, width, colour string) error {
	at, err := url.Parse(address)
	if err != nil {
		return err
	}
	pixels, err := strconv.ParseInt(width, 10, 64)
	if err != nil {
		return err
	}
	screenshot := chromedp.FullScreenshot(100)
	if *first {
		screenshot = chromedp.CaptureScreenshot()
	}
	err = chromedp.Do(ctx, browser.Screen(pixels, colour == "dark"), chromedp.Navigate(address),
		chromedp.WaitVisible(chromedp.CSS("#connection.live, #connection.over")), chromedp.Evaluate[chromedp.Void](*script),
		chromedp.Sleep(700*time.Millisecond), point(*hover), chromedp.Sleep(100*time.Millisecond)) // bars move to their places
	if err != nil {
		return err
	}
	png, err := chromedp.Run(ctx, screenshot)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(*out, fmt.Sprintf("%s-%s-%s.png", path.Base(at.Path), width, colour)), png, 0o644)
}

// point moves the mouse over the first panel of the first figure.
func point(part float64) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		if part == 0 {
			return nil
		}
		box, err := chromedp.Evaluate[struct{ X, Y, Width float64 }](`document.querySelector('.work:not([hidden]) .figure').getBoundingClientRect().toJSON()`)(ctx, t)
		if err != nil {
			return err
		}
		_, err = chromedp.MouseEvent("mouseMoved", box.X+part*box.Width, box.Y+100)(ctx, t)
		return err
	})
}
