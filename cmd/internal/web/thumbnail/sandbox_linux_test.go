package thumbnail

import (
	"bytes"
	"context"
	"errors"
	"image"
	"image/jpeg"
	"io"
	"log"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"dfs/net/testenv"
	"dfs/sched/runner/jail"
)

func needSandbox(t *testing.T) {
	if lack := jail.SandboxMissing(ownProgram, false); lack.Problem != "" {
		testenv.Lacks(t, testenv.WholeSandbox, lack)
	}
}

// createSamples runs a script in a new working directory, which has the picture of quadrantPhotos as q.png.
func createSamples(t *testing.T, script string) {
	for _, program := range []string{"ffmpeg", "heif-enc", "heif-thumbnailer"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs ", program)
		}
	}
	t.Chdir(t.TempDir())
	must(t, os.WriteFile("q.png", quadrantPhotos(t, 1)[1], 0o600))
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestPhonePhotosAndVideosGetThumbnails(t *testing.T) {
	testenv.NeedAll(t, "it encodes videos")
	needSandbox(t)
	createSamples(t, `each='-s 256x128 -pix_fmt yuv420p -frames:v'
		ffmpeg -loop 1 -i q.png -s 256x128 -pix_fmt rgb24 -frames:v 1 rgb.png $each 2 a.webm \
			$each 2 -c:v libx265 hevc.mov $each 2 -movflags frag_keyframe+empty_moov fragments.mp4 \
			-s 256x128 -pix_fmt rgb24 -frames:v 700 -c:v rawvideo large.mov
		ffmpeg -display_rotation 90 -i hevc.mov -c copy turned.mov ||
			ffmpeg -i hevc.mov -c copy -metadata:s:v rotate=90 turned.mov
		heif-enc -t 128 -o a.heic rgb.png
		heif-enc -A -o a.avif rgb.png
		head -c 300 a.heic >cut.heic
		head -c 300 hevc.mov >cut.mov
		printf 'ffconcat version 1.0\nfile hevc.mov\n' >playlist.mp4`)

	generator := NewGenerator()
	for _, name := range []string{"a.heic", "a.avif", "a.webm", "fragments.mp4", "large.mov", "turned.mov"} {
		t.Run(name, func(t *testing.T) {
			want := "abcd"
			fullSize := image.Pt(256, 128)
			if name == "turned.mov" {
				want = "bdac"
				fullSize = image.Pt(128, 256)
			}
			for size, pixels := range map[Size]image.Point{Tile: {tileSide, tileSide}, Preview(1): fullSize} {
				thumbnail, err := thumbnailOfFile(t, generator, name, size)
				must(t, err)
				expectPicture(t, thumbnail, want, pixels)
			}
		})
	}

	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	for _, name := range []string{"cut.heic", "cut.mov", "playlist.mp4"} {
		if _, err := thumbnailOfFile(t, generator, name, Tile); !errors.Is(err, ErrNone) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if strings.Count(logged.String(), "libheif") != 1 {
		t.Errorf("the log needs one hint for the unreadable photo: %q", &logged)
	}

	generator = NewGenerator()
	for _, c := range []struct {
		ago  time.Duration
		want error
	}{{0, ErrNone}, {retryAfter, nil}} {
		generator.startFailures.Store("heif-thumbnailer", time.Now().Add(-c.ago))
		if _, err := thumbnailOfFile(t, generator, "a.heic", Tile); err != c.want {
			t.Errorf("%v after the decoder was missing: %v", c.ago, err)
		}
	}
}

func TestExternalDecodersPreserveColours(t *testing.T) {
	testenv.NeedAll(t, "it encodes videos")
	needSandbox(t)
	createSamples(t, `ffmpeg -f lavfi -i color=0xd02020:s=1000x102,format=gbrp -frames:v 1 -c:v libx265 \
			-vf zscale=tin=bt709:pin=bt709:min=gbr:t=arib-std-b67:p=bt2020:m=bt2020nc:npl=203,format=yuv420p10le \
			-color_trc arib-std-b67 -color_primaries bt2020 -colorspace bt2020nc hlg.mov
		ffmpeg -f lavfi -i "color=s=1280x64,format=gray,geq='255*mod(X,2)'" -frames:v 1 -pix_fmt rgb24 stripes.png
		heif-enc -q 90 -o stripes.heic stripes.png`)

	for name, want := range map[string][3]int{"hlg.mov": {208, 32, 32}, "stripes.heic": {128, 128, 128}} {
		thumbnail, err := thumbnailOfFile(t, NewGenerator(), name, Preview(1))
		must(t, err)
		picture, err := jpeg.Decode(bytes.NewReader(thumbnail))
		must(t, err)
		r, g, b, _ := picture.At(20, 20).RGBA()
		for i, got := range []int{int(r >> 8), int(g >> 8), int(b >> 8)} {
			if max(got-want[i], want[i]-got) > 12 {
				t.Errorf("%s: channel %d is %d, want %d", name, i, got, want[i])
			}
		}
	}
}

func TestExternalDecoderSeesOnlyItsInput(t *testing.T) {
	needSandbox(t)
	run := func(ctx context.Context, argv ...string) ([]byte, error) {
		return runSandboxed(ctx, argv, io.NewSectionReader(strings.NewReader("photo"), 0, 5),
			[]byteRange{{0, 2}, {4, 1}})
	}

	for script, want := range map[string]string{
		"echo x >&0; echo x >/dev/stdin; cat /dev/stdin": "ph\x00\x00o",
		"test $(id -u) != 0 && echo user":                "user\n",
		"test -e /var/log || echo hidden":                "hidden\n",
		"echo half; exit 1":                              "",
		"cat /dev/zero":                                  "",
	} {
		if got, err := run(t.Context(), "sh", "-c", script); string(got) != want || err != nil {
			t.Errorf("%s: %.40q, %v", script, got, err)
		}
	}

	if _, err := run(t.Context(), "no-such-decoder"); !errors.Is(err, errCannotRun) {
		t.Errorf("a missing program: %v", err)
	}

	canceledCtx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := run(canceledCtx, "sleep", "infinity"); !errors.Is(err, context.Canceled) {
		t.Errorf("the end of the context must not count as damage: %v", err)
	}
}
