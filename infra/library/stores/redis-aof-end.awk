# Succeeds if an interrupted write explains the input: an append-only file from its first damaged command or transaction
# on. Such a write leaves the beginning of one command or transaction, and then nothing, zeros or garbage.
# The variable size has the input's length in bytes.
#
# The file has no checksums, so a cut value that contains commands looks like a damaged length that swallows the commands
# after it. Both fail.

function refuse() {
    is_refused = 1
    exit
}

function read_value() {
    missing -= length($0) + 1
    if (missing > 0) {
        expected = "more"
    } else if (missing < 0 || !/\r$/) {
        expected = "nothing"
    } else {
        # A word that stands alone is an EXEC or a second MULTI, even if it is misspelt.
        if (is_one_word && (commands > 1 || toupper($0) != "MULTI\r")) refuse()
        expected = --words ? "length" : "count"
    }
}

BEGIN { expected = "count" }

# The last line may lack its line feed.
(bytes += length($0) + 1) > size { next }

/^\$[0-9]+\r$/ {
    has_length = 1
    # Another command begins after the damage, or inside a value.
    if (follows_count && expected != "length") refuse()
}

{
    if (expected == "count" && /^\*[0-9]+\r$/) {
        commands++
        words = substr($0, 2) + 0
        is_one_word = words == 1
        expected = "length"
    } else if (expected == "length" && /^\$[0-9]+\r$/) {
        missing = substr($0, 2) + 2
        expected = "value"
    } else if (expected == "value" || expected == "more") {
        read_value()
    } else {
        expected = "nothing"
    }
    follows_count = /\*[0-9]+\r$/
    is_whole_line = /\r$/
}

END {
    # A command that is damaged, but ends as it should, was written in full.
    is_written = bytes == size && is_whole_line && has_length && (expected == "more" || expected == "nothing")
    is_unreadable = bytes < size
    exit is_refused || is_written || is_unreadable
}
