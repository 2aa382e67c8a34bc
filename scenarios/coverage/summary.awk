# Reads an lcov file. Prints a Markdown table of the packages below `root`, and writes the lines that never ran to the
# file `missed`.
BEGIN { FS = "[:,]" }

/^SF:/ {
    file = substr($0, length("SF:" root) + 1)
    split(file, folders, "/")
    package = folders[2]
    if (!(package in lines)) order[++packages] = package
}

/^DA:/ {
    lines[package]++
    if ($3 > 0) executed[package]++
    else print "store/" file ":" $2 > missed
}

function row(name, all, run) { printf "| %s | %d | %d | %.1f%% |\n", name, all, all - run, 100 * run / all }

END {
    print "| package | lines | never executed | executed |\n|---|---:|---:|---:|"
    for (i = 1; i <= packages; i++) {
        package = order[i]
        row(package, lines[package], executed[package])
        # These packages are programs beside the member.
        if (package ~ /^(client|proxy)$/) continue
        member_lines += lines[package]
        member_executed += executed[package]
    }
    row("**the member**", member_lines, member_executed)
}
