# shellcheck shell=bash
# What a person does at a terminal, in a browser and with an authenticator app. Source it after machines.sh.

# What the last command of `enter` showed.
screen=${home:?}/screen
password='correct horse battery'

# Runs the lines $1 on a terminal. The other arguments are pairs of a prompt and its answer.
enter() {
    echo "${machine:?}# $1"
    : >"$screen"
    inside timeout 180 script --quiet --return --flush --command "set -e; $1" /dev/null \
        < <(answer "${@:2}") >>"$screen" || fail "$(cat "$screen")"
    sed -i 's/\r$//' "$screen"
}

answer() {
    local deadline=$((SECONDS + 60))
    while (($# > 0 && SECONDS < deadline)) && sleep 0.2 && [ -e "$screen" ]; do
        if [[ $(tail -n 1 "$screen") == *"$1"?(:)" " ]]; then
            echo "$2"
            shift 2
        fi
    done
}

expect_shown() {
    grep -qF -- "$1" "$screen" || fail "expected '$1' in: $(cat "$screen")"
}

# Prints a code for the user $1. The vault accepts each 30-second period once, and at most one period early.
next_code() {
    local key period
    read -r key period <"$home/$1.totp"
    while ((period > EPOCHSECONDS / 30)); do sleep 1; done
    period=$((period < EPOCHSECONDS / 30 ? EPOCHSECONDS / 30 : period + 1))
    echo "$key $period" >"$home/$1.totp"
    oathtool --totp --base32 --now "@$((period * 30))" "$key"
}

# Posts the NAME=VALUE arguments to the URL $1, and prints the page to which that leads.
submit() {
    printf 'data-urlencode = "%s"\n' "${@:2}" |
        inside curl -sSfL --cookie cookies --cookie-jar cookies -H 'Sec-Fetch-Site: same-origin' --config - "$1"
}

# Opens the link on the screen as the user $1, chooses a password and enrolls a second factor.
accept_invitation() {
    local link page fields
    link=$(grep -o 'https://[^ ]*/ui/invitation#[0-9a-f]*' "$screen") || fail "no link in: $(cat "$screen")"
    page=$(submit "${link%#*}" "code=${link#*#}" "password=$password" "repeated=$password")
    echo "$(grep -oP 'aria-label="Key">\K[^<]+' <<<"$page" | tr -d ' ') 0" >"$home/$1.totp"
    mapfile -t fields < <(grep -oP 'type="hidden" name="\K[^"]+" value="[^"]*' <<<"$page" | sed 's/" value="/=/')
    page=$(submit "${link%/*}/sign-in" "${fields[@]}" "code=$(next_code "$1")")
    [[ $page == *'Sign out'* ]] || fail "$1 is not signed in: $page"
}

# Enters the lines $2, which begin with a login of the user $1. Further prompts and answers may follow.
log_in() {
    enter "$2" Password "$password" 'MFA code' "$(next_code "$1")" "${@:3}"
}

# Like `log_in`, on a computer that has saved no login. $3 is empty, or the prompt that offers the project's vault.
log_in_first() {
    inside rm -rf .config/hyperion-vault
    enter "$2" ${3:+"$3" y} Username "$1" Password "$password" 'MFA code' "$(next_code "$1")" "${@:4}"
}
