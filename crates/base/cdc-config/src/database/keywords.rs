//! libpq's other form of a connection string, as in `host=db1,db2 dbname=shop password='a b'`.

/// The names with their values. `None` if the text does not have this form.
pub(super) fn parse(text: &str) -> Option<Vec<(&str, String)>> {
    let (mut rest, mut pairs) = (text.trim(), Vec::new());
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=')?;
        let name = name.trim_end();
        let is_name = |character: char| character.is_ascii_lowercase() || character == '_';
        if name.is_empty() || !name.chars().all(is_name) {
            return None;
        }
        let (value, after) = read_value(after.trim_start())?;
        pairs.push((name, value));
        rest = after.trim_start();
    }
    Some(pairs)
}

/// Also returns the text after the value.
fn read_value(text: &str) -> Option<(String, &str)> {
    let quoted = text.strip_prefix('\'');
    let (mut characters, mut value) = (quoted.unwrap_or(text).chars(), String::new());
    loop {
        match characters.next() {
            Some('\\') => value.push(characters.next()?),
            Some('\'') if quoted.is_some() => break,
            Some(space) if space.is_whitespace() && quoted.is_none() => break,
            Some(character) => value.push(character),
            None if quoted.is_some() => return None,
            None => break,
        }
    }
    Some((value, characters.as_str()))
}
