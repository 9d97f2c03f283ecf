#!/bin/bash
# petal sim replaces only its own pages, and an error has another status than a slow pipeline.
# In a browser, the page of a long pipeline shows its bottleneck, and no colour twice.
set -euo pipefail

petal=$(realpath "$1")
dir=$(mktemp -d)
trap 'rm -rf "$dir" || true' EXIT # a child of the browser may still write
cd "$dir"

# ends STATUS TEXT ARGUMENT...
ends() {
	local status=0
	"$petal" sim "${@:3}" >said 2>&1 || status=$?
	if [[ $status != "$1" ]] || ! grep -qF -- "$2" said; then
		echo "petal sim ${*:3}: expected status $1 and '$2', got $status: $(cat said)" >&2
		exit 1
	fi
}

# The cycle fills the memory at once, so a prediction takes no time.
printf '%s\n' '[pipeline]' 'queues = a' 'memory = 64K' '[queue a]' 'rate = 1' '[worker w]' \
	'take = a' 'put = a' 'results = 2' 'cycle = yes' 'wait_ms = 1' >p

ends 1 'falls behind' --no-page p
[[ ! -e p.html ]]
ends 1 'The page is p.html' p
ends 1 'The page is p.html' p
echo mine >p.html
ends 2 'is not a page of petal sim' p
mv p.html mine
ln -s mine p.html
ends 2 'is not a page of petal sim' p
ends 2 'is not a page of petal sim' --page mine p
ends 2 'is not a page of petal sim' --page p p
[[ $(cat mine) == mine ]]
rm mine
ends 2 'is not a page of petal sim' p
[[ ! -e mine ]]
ends 1 'The page is p.html' --page p.html p
[[ -s mine ]]
rm p.html
mkfifo p.html
ends 2 'is not a page of petal sim' p
ends 2 'cannot write the page' --page missing/page p
ends 2 'either --page or --no-page' --page out --no-page p

printf '[pipeline]\nqueues = a\0b\n' >nul
ends 2 'nul:2: the line has a NUL byte' nul

command -v chromium >/dev/null || exit 0
{
	printf '[pipeline]\nqueues = %s\n[queue q1]\nrate = 1\n' "$(seq -s, -f 'q%g' 23)"
	for i in {1..22}; do
		printf '[worker w%d]\ntake = q%d\nput = q%d\nwait_ms = %d\n' \
			"$i" "$i" $((i + 1)) "$i"
	done
} >long
ends 0 "The bottleneck is worker 'w22'" long
cat >>long.html <<'END'
<script>
const box = document.querySelector("#graph .bad").getBoundingClientRect();
const marks = [...document.querySelector(".legend").querySelectorAll("i")];
const looks = new Set(marks.map((mark) => mark.style.background));
document.title = `visible ${box.left > 0 && box.right < innerWidth}, ${looks.size} colours`;
</script>
END
options=(--headless --disable-gpu --disable-background-networking --no-first-run
	--disable-component-update --disable-sync --host-resolver-rules='MAP * ~NOTFOUND'
	--user-data-dir="$dir/chromium" --window-size='1200,800')
((EUID != 0)) || options+=(--no-sandbox)
HOME=$dir chromium "${options[@]}" --dump-dom "file://$dir/long.html" >shown
title=$(grep -m1 -F '<title>' shown)
echo "$title"
[[ $title == *'visible true, 22 colours'* ]]
