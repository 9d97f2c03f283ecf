# Counts the events of a kernel trace, except those in the times that the first file lists.
#
#   awk -f count.awk SLOW TRACE
#
# Prints "COUNT TASK CALL DESCRIPTOR" for system calls, and "COUNT - - -" for completion events.
BEGIN { slow = at = 0 }
FILENAME == ARGV[1] { from[slow] = $1; to[slow++] = $2; next }
/^#/ { next }
{
	for (i = 2; i < NF && $i !~ /^(sys_enter|completion):$/; i++);
	time = $(i - 1) + 0
	while (at < slow && to[at] < time)
		at++
	if (at < slow && from[at] <= time)
		next
	if ($i == "completion:")
		counts["- - -"]++
	else if ($i == "sys_enter:")
		counts[$1 " " $(i + 2) " " ($(i + 2) < 2 ? $(i + 3) : "-")]++
}
END { for (key in counts) print counts[key], key }
