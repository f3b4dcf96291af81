//! A checked expression.

use std::fmt;
use std::sync::{Arc, LazyLock};

use cel::parser::ParseErrors;
use cel::{Context, Env};
use flotilla_types::limits::FILTER_BYTES_MAX;

use crate::budget::Budget;
use crate::check::{LEVEL_4_NAMES, check, too_deep};
use crate::comparison::expectations;
use crate::estimate::check_cost;
use crate::fields::field_uses;
use crate::limits::{FILTER_DEPTH_MAX, FILTER_STEPS_BASE, FILTER_STEPS_MAX, FILTER_STEPS_PER_BYTE};
use crate::metering::{Comparing, EvaluationError, MeteredExpression};
use crate::names::{KEY, MESSAGE, MESSAGE_TYPE, NAMES};
use crate::{Facts, FieldUse, FilterError, OverBudget, unchanged};

static ENVIRONMENT: LazyLock<Arc<Env>> = LazyLock::new(|| {
    let environment = Env::stdlib().with_optional_support(false);
    Arc::new(environment)
});

/// Beginning of the messages about syntax errors.
const SYNTAX: &str = "Syntax error: ";
/// Part of the message about an expression that is nested too deeply for the parser.
const TOO_DEEP: &str = "Recursion limit";
/// The largest message, in bytes, and the most steps of a brief evaluation. Each takes less than a millisecond.
const BRIEF_BYTES: usize = 32 << 10;
const BRIEF_STEPS: u64 = 4_000;
/// An error can quote values of any size.
const ERROR_BYTES_MAX: usize = 256;

/// Selects messages.
pub struct Filter {
    text: String,
    expression: MeteredExpression,
    /// The properties of a message that the expression uses.
    names: Vec<&'static str>,
    uses: Vec<FieldUse>,
    level_4_name: Option<&'static str>,
}

/// The result of an expression for a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evaluation {
    True,
    False,
    /// The expression has failed, for example on a missing field. The error can quote the message.
    Undecided(String),
}

impl Filter {
    pub fn parse(text: &str) -> Result<Self, FilterError> {
        if text.len() > FILTER_BYTES_MAX {
            let length = text.len();
            let reason =
                format!("the expression has {length} bytes, but the limit is {FILTER_BYTES_MAX}");
            return Err(FilterError::new(None, reason));
        }
        let depth_max = u16::try_from(FILTER_DEPTH_MAX).unwrap_or(u16::MAX);
        let parser = ENVIRONMENT.parser().max_recursion_depth(depth_max);
        let (expression, source) = parser
            .parse_with_source_info(text)
            .map_err(|errors| first_of(&errors))?;
        let checked = check(&expression).and_then(|names| check_cost(&expression).map(|()| names));
        let mut names = checked.map_err(|(id, reason)| {
            let offset = source.offset_for(id).map_or(0, |(start, _)| start as usize);
            FilterError::at(text, offset, reason)
        })?;
        names.sort_unstable();
        names.dedup();
        let level_4_name = LEVEL_4_NAMES.into_iter().find(|name| names.contains(name));
        names.retain(|name| NAMES.contains(name));
        let uses = field_uses(&expression);
        Ok(Self {
            text: text.to_owned(),
            expression: MeteredExpression::new(expression, expectations(&uses)),
            names,
            uses,
            level_4_name,
        })
    }

    /// The expression as it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether the expression uses `key`.
    pub fn reads_key(&self) -> bool {
        self.names.contains(&KEY)
    }

    /// Whether the expression uses `message` or `message_type`.
    pub fn reads_message(&self) -> bool {
        self.names.iter().any(|name| is_of_value(name))
    }

    /// A function or property of the expression that needs format level 4.
    pub const fn level_4_name(&self) -> Option<&'static str> {
        self.level_4_name
    }

    pub fn field_uses(&self) -> &[FieldUse] {
        &self.uses
    }

    /// Ends with an error soon after `is_abandoned` has become true.
    ///
    /// This can take seconds, so it must not run on a thread that serves requests.
    pub fn evaluate(
        &self,
        facts: &Facts<'_>,
        is_abandoned: fn() -> bool,
    ) -> Result<Evaluation, OverBudget> {
        self.evaluate_within(facts, &self.names, || budget_for(facts, is_abandoned))
    }

    /// The result, if the other properties decide it whatever the value is. This takes as long as [`evaluate`](Self::evaluate).
    pub fn evaluate_without_message(
        &self,
        facts: &Facts<'_>,
        is_abandoned: fn() -> bool,
    ) -> Option<bool> {
        self.evaluate_without(is_of_value, facts, is_abandoned)
    }

    /// The result, if the other properties decide it whatever the key is.
    pub fn evaluate_without_key(
        &self,
        facts: &Facts<'_>,
        is_abandoned: fn() -> bool,
    ) -> Option<bool> {
        self.evaluate_without(|name| name == KEY, facts, is_abandoned)
    }

    fn evaluate_without(
        &self,
        is_unknown: fn(&str) -> bool,
        facts: &Facts<'_>,
        is_abandoned: fn() -> bool,
    ) -> Option<bool> {
        // An undefined name is an error, which `&&` and `||` ignore only if their other operand decides.
        let mut names = self.names.clone();
        names.retain(|name| !is_unknown(name));
        match self.evaluate_within(facts, &names, || budget_for(facts, is_abandoned)) {
            Ok(Evaluation::True) => Some(true),
            Ok(Evaluation::False) => Some(false),
            Ok(Evaluation::Undecided(_)) | Err(_) => None,
        }
    }

    /// The result of [`evaluate`](Self::evaluate), if it takes so little time that any thread can compute it.
    pub fn evaluate_briefly(&self, facts: &Facts<'_>) -> Option<Evaluation> {
        if facts.bytes() > BRIEF_BYTES {
            return None;
        }
        let budget = || Budget::new(BRIEF_STEPS, || false);
        self.evaluate_within(facts, &self.names, budget).ok()
    }

    fn evaluate_within(
        &self,
        facts: &Facts<'_>,
        names: &[&'static str],
        budget: impl Fn() -> Budget,
    ) -> Result<Evaluation, OverBudget> {
        let context = || {
            let mut context = Context::with_env(Arc::clone(&ENVIRONMENT));
            facts.add_to(&mut context, names, &self.uses);
            context
        };
        let evaluate = |comparing| self.expression.evaluate(context(), budget(), comparing);
        let error = match evaluate(Comparing::Strictly)? {
            Ok(true) => return Ok(Evaluation::True),
            Ok(false) => {
                let unchanged = unchanged::read_columns(facts.headers, &self.uses);
                if unchanged.is_empty() || !names.contains(&MESSAGE) {
                    return Ok(Evaluation::False);
                }
                let mut context = context();
                facts.hide_in(&mut context, &unchanged, &self.uses);
                match self
                    .expression
                    .evaluate(context, budget(), Comparing::Strictly)?
                {
                    Ok(false) => return Ok(Evaluation::False),
                    Ok(true) | Err(_) => EvaluationError::Unchanged,
                }
            }
            Err(error) => error,
        };
        if matches!(error, EvaluationError::WrongKind(_))
            && matches!(evaluate(Comparing::Leniently)?, Ok(true))
        {
            return Ok(Evaluation::True);
        }
        let mut text = error.to_string();
        text.truncate(text.floor_char_boundary(ERROR_BYTES_MAX));
        Ok(Evaluation::Undecided(text))
    }
}

impl fmt::Debug for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Filter").field(&self.text).finish()
    }
}

fn is_of_value(name: &str) -> bool {
    name == MESSAGE || name == MESSAGE_TYPE
}

fn budget_for(facts: &Facts<'_>, is_abandoned: fn() -> bool) -> Budget {
    let steps = FILTER_STEPS_BASE + FILTER_STEPS_PER_BYTE * facts.bytes() as u64;
    Budget::new(steps.min(FILTER_STEPS_MAX), is_abandoned)
}

/// The first syntax error. The others are consequences of it.
fn first_of(errors: &ParseErrors) -> FilterError {
    let errors = &errors.errors;
    let syntax = errors.iter().find(|error| error.msg.starts_with(SYNTAX));
    let Some(error) = syntax.or_else(|| errors.first()) else {
        return FilterError::new(None, "this is not an expression");
    };
    let place = |number: isize| usize::try_from(number).ok().filter(|number| *number > 0);
    let place = place(error.pos.0).zip(place(error.pos.1));
    if error.msg.contains(TOO_DEEP) {
        return FilterError::new(place, too_deep());
    }
    FilterError::new(place, error.msg.trim_start_matches(SYNTAX))
}

#[cfg(test)]
mod tests {
    use flotilla_batch::Header;
    use flotilla_types::Timestamp;
    use proptest::prelude::*;

    use super::*;
    use crate::{KeyFormat, ValueType};

    fn evaluate(expression: &str, value: &str) -> Result<Evaluation, OverBudget> {
        with_facts(expression, value, |filter, facts| {
            filter.evaluate(facts, || false)
        })
    }

    fn accepts(expression: &str, value: &str) -> bool {
        evaluate(expression, value).unwrap() == Evaluation::True
    }

    fn with_facts<T>(expression: &str, value: &str, run: fn(&Filter, &Facts<'_>) -> T) -> T {
        let headers = [("region", "eu"), ("x-kind", "order")].map(|(key, value)| Header {
            key: key.to_owned(),
            value: Some(value.as_bytes().to_vec().into()),
        });
        let facts = Facts {
            topic: "orders",
            partition: 3,
            offset: 70,
            publish_time: Timestamp::from_millis(1_769_860_800_000),
            key: Some(b"customer-7"),
            key_format: KeyFormat::Text,
            headers: &headers,
            value: Some(value.as_bytes()),
            value_type: None,
        };
        let filter = Filter::parse(expression);
        let filter = filter.unwrap_or_else(|error| panic!("{expression}: {error}"));
        run(&filter, &facts)
    }

    fn refusal(expression: &str) -> String {
        Filter::parse(expression).unwrap_err().to_string()
    }

    #[test]
    fn messages_are_selected_by_their_properties() {
        let order = r#"{"amount":120.5,"count":3,"state":"paid","tags":["a","b"],"items":[{"sku":"x","price":9}]}"#;
        for expression in [
            "true",
            "headers.region == 'eu' && headers['x-kind'] == 'order'",
            "key.startsWith('customer-') && topic == \"orders\"",
            "partition == 3 && offset > 69",
            "publish_time >= '2026-01-31' && publish_time < '2026-02-01'",
            "message.amount > 100 && message.count + 1 == 4 && message.count < 3.5",
            "message.state in ['paid', 'shipped'] && 'b' in message.tags",
            "has(message.amount) && !has(message.other) && !has(headers.other)",
            "message.items.exists(item, item.sku == 'x' && item.price < 10)",
            "size(message.tags) == 2 && message.tags.all(tag, size(tag) == 1)",
            "message.amount > 1000 ? false : message.state.contains('ai')",
        ] {
            assert!(accepts(expression, order), "{expression}");
        }
        for expression in [
            "false",
            "headers.region == 'us'",
            "message.other == 1",
            "headers.other != 'x'",
            "message.state > 1",
            "message.amount",
            "message.count / 0 == 1",
            "message.count % 0 == 1",
            "(-9223372036854775807 - 1) / -1 == 1",
            "(-9223372036854775807 - 1) % -1 == 1",
            "-(-9223372036854775807 - 1) == 1",
            "9223372036854775807 * message.count == 1",
            "message.tags[-1] == 'a' || message.tags[7] == 'a'",
            "message.state[0] == 'p'",
            "message.tags.exists(tag, tag == 'c')",
        ] {
            assert!(!accepts(expression, order), "{expression}");
        }
        assert!(!accepts("message.amount > 100", "not JSON"));
        assert!(accepts(
            "message == null && headers.region == 'eu'",
            "not JSON"
        ));
    }

    #[test]
    fn result_without_the_message_is_known_only_if_other_properties_decide() {
        for (expression, expected) in [
            ("headers.region == 'us' && message.amount > 1", Some(false)),
            ("message.amount > 1 && headers.region == 'us'", Some(false)),
            ("message.amount > 1 || headers.region == 'eu'", Some(true)),
            ("headers.region == 'eu' && message.amount > 1", None),
            ("message != null && message.amount > 1", None),
            ("has(message.amount)", None),
            ("message.items.exists(item, item == 1)", None),
            ("[1].exists(item, item == 2) || 1 in [message]", None),
        ] {
            let result = with_facts(expression, "{}", |filter, facts| {
                filter.evaluate_without_message(facts, || false)
            });
            assert_eq!(result, expected, "{expression}");
        }
    }

    #[test]
    fn names_that_earlier_nodes_refuse_are_found() {
        for (expression, expected) in [
            ("size(message.int) > 1", None),
            ("message.items.exists(item, int(item) > 1)", Some("int")),
            ("message_type == 'A'", Some("message_type")),
        ] {
            assert_eq!(Filter::parse(expression).unwrap().level_4_name(), expected);
        }
    }

    #[test]
    fn decoded_key_has_fields() {
        let evaluation = with_facts("key.id == 7", "{}", |filter, facts| {
            let key = Some(&br#"{"id":7}"#[..]);
            let key_format = KeyFormat::Json;
            filter.evaluate(
                &Facts {
                    key,
                    key_format,
                    ..*facts
                },
                || false,
            )
        });
        assert_eq!(evaluation, Ok(Evaluation::True));
    }

    #[test]
    fn a_failure_is_told_from_false() {
        let order = r#"{"amount":5,"price":"150.00","note":null,"items":[{"sku":7}]}"#;
        for (expression, cause) in [
            ("message.price > 100", "compare double(message.price)"),
            ("message.price == 150", "compare double(message.price)"),
            (
                "message.price in [150, 160]",
                "compare double(message.price)",
            ),
            (
                "message.amount == '5'",
                "message.amount is a number, but the filter expects text",
            ),
            (
                "message.items.exists(item, item.sku == '7')",
                "message.items[].sku is a number",
            ),
            ("headers.region == 1", "headers.region is text"),
            ("message.note > 1", "message.note is null"),
            ("message.amuont > 1", "amuont"),
            ("has(message.note.text)", "reads a field of null"),
            ("message.amount", "neither true nor false"),
        ] {
            let result = evaluate(expression, order);
            assert!(
                matches!(&result, Ok(Evaluation::Undecided(error)) if error.contains(cause)),
                "{expression}: {result:?}"
            );
        }
        for expression in [
            "message.amount > 100",
            "message.note == 'x'",
            "message.amount == 6 && message.price == 150",
            "message.price == 150 && message.amount == 6",
            "message.amount == 6 || message.amount == '6'",
            "has(message.other) && message.other > 1",
            "double(message.price) > 200",
        ] {
            assert_eq!(
                evaluate(expression, order),
                Ok(Evaluation::False),
                "{expression}"
            );
        }
        for expression in [
            "message.price != 0",
            "!(message.price == 150)",
            "message.price == 150 || message.amount == 5",
            "double(message.price) > 100 && double(message.price) == 150",
            "int('12') == 12 && double(message.amount) == 5",
        ] {
            assert!(accepts(expression, order), "{expression}");
        }
    }

    #[test]
    fn unchanged_column_does_not_make_a_filter_false() {
        let result = |expression, value| {
            with_facts(expression, value, |filter, facts| {
                let headers = &[Header {
                    key: "__flotilla.unchanged".to_owned(),
                    value: Some("ids,body".into()),
                }];
                filter
                    .evaluate(&Facts { headers, ..*facts }, || false)
                    .unwrap()
            })
        };
        let placeholder =
            r#"{"op":"u","after":{"body":"__debezium_unavailable_value","ids":null}}"#;
        for (expression, value) in [
            ("message.after.body.startsWith('urgent')", placeholder),
            ("message.after.body == 'urgent'", placeholder),
            (
                "message.after.ids != null && 7 in message.after.ids",
                placeholder,
            ),
            ("has(message.body) && size(message.body) > 9", "{}"),
        ] {
            assert!(
                matches!(result(expression, value), Evaluation::Undecided(_)),
                "{expression}"
            );
        }
        let decided = "message.op == 'd' && message.after.body == 'urgent'";
        assert_eq!(result(decided, placeholder), Evaluation::False);
    }

    #[test]
    fn header_that_is_not_text_exists() {
        let result = with_facts(
            "has(headers.id) && headers.id == null",
            "{}",
            |filter, facts| {
                let value = Some(vec![0xff].into());
                let headers = &[Header {
                    key: "id".to_owned(),
                    value,
                }];
                filter.evaluate(&Facts { headers, ..*facts }, || false)
            },
        );
        assert_eq!(result, Ok(Evaluation::True));
    }

    #[test]
    fn wrapper_of_a_branch_is_seen_only_by_a_filter_that_looks_for_it() {
        for expression in [
            "message.total == 5 && message_type == 'shop.Paid'",
            "message != null && has(message.total)",
            "message['shop.Paid'].total == 5",
            "'shop.Paid' in message",
            "message.exists(name, name == 'shop.Paid')",
        ] {
            let wrapped = r#"{"shop.Paid":{"total":5}}"#;
            let result = with_facts(expression, wrapped, |filter, facts| {
                let value_type = Some(ValueType {
                    name: "shop.Paid",
                    is_wrapped: true,
                });
                filter.evaluate(
                    &Facts {
                        value_type,
                        ..*facts
                    },
                    || false,
                )
            });
            assert_eq!(result, Ok(Evaluation::True), "{expression}");
        }
        assert!(accepts("message_type == null", "{}"));
    }

    #[test]
    fn an_invalid_expression_is_refused_with_its_place() {
        for (expression, expected) in [
            ("message.amount >", "column 17: "),
            ("headers.region = 'eu'", "column 16: "),
            (
                "header.region == 'eu'",
                "column 1: there is no header: use one of headers, key,",
            ),
            (
                "true &&\n  mesage.a == 1",
                "line 2, column 3: there is no mesage",
            ),
            (
                "key.matches('a+')",
                "there is no function matches: use one of contains,",
            ),
            (
                "message.map(m, m) == []",
                "map and filter are not supported",
            ),
            (
                "message.a.all(a, message.a.all(b, a != b))",
                "message cannot be used here: a condition on the elements of a list can only use a",
            ),
        ] {
            let error = refusal(expression);
            assert!(error.contains(expected), "{expression}: {error}");
        }
        assert!(Filter::parse("").is_err());
    }

    #[test]
    fn long_and_deep_expressions_are_refused_and_need_little_stack() {
        let parse_all = || {
            let long = format!("key == '{}'", "x".repeat(FILTER_BYTES_MAX));
            assert!(
                refusal(&long).contains("the limit is"),
                "{}",
                refusal(&long)
            );
            for (open, close) in [
                ("(", ")"),
                ("[", "]"),
                ("!", ""),
                ("-", ""),
                ("1+", ""),
                ("{1:", "}"),
            ] {
                let count = (FILTER_BYTES_MAX - 1) / (open.len() + close.len());
                let deep = format!("{}1{}", open.repeat(count), close.repeat(count));
                let _ = Filter::parse(&deep);
            }
            let parentheses = format!("{}1{}", "(".repeat(900), ")".repeat(900));
            let error = refusal(&parentheses);
            assert!(error.ends_with(&too_deep()), "{error}");
            let many = vec!["1"; FILTER_BYTES_MAX / 2].join("+");
            assert!(refusal(&many).contains("levels deep"), "{}", refusal(&many));
            let fields = format!("message{}", ".a".repeat(FILTER_BYTES_MAX / 2 - 10));
            assert!(refusal(&fields).contains("levels deep"));
        };
        // Half of the stack of the threads that serve requests.
        let thread = std::thread::Builder::new().stack_size(1 << 20);
        thread.spawn(parse_all).unwrap().join().unwrap();
    }

    fn numbers(count: usize) -> String {
        format!("[{}]", vec!["1"; count].join(","))
    }

    /// `levels` loops, each with a variable that is the result of `operation` on the one before.
    fn chain(first: &str, operation: &str, levels: usize) -> String {
        let level = format!("[{operation}].all(x,");
        let (open, close) = (level.repeat(levels), ")".repeat(levels));
        format!("[{first}].all(x,{open}true{close})")
    }

    #[test]
    fn expressions_that_are_expensive_for_any_message_are_refused() {
        let nested = |range: &str| format!("{range}.all(x,").repeat(9) + "true" + &")".repeat(9);
        for expression in [
            nested(&numbers(10)),
            nested("{1:1,2:2,3:3,4:4,5:5}"),
            nested("([1,2,3]+[4,5,6])"),
            nested("(true?[1,2,3,4,5,6]:[])"),
            format!("key == 'a' && {}", nested(&numbers(10))),
            chain("'text'", "x+x+x+x+x+x", 9),
            chain("[1]", "[x,x,x,x,x,x]", 9),
            chain("key", "x+x+x+x+x+x", 9),
        ] {
            let error = refusal(&expression);
            assert!(error.contains("too expensive"), "{expression}: {error}");
        }
    }

    #[test]
    fn an_evaluation_stops_at_its_budget() {
        let over = |expression: &str, value: &str| {
            let result = evaluate(expression, value);
            result.expect_err(expression)
        };
        let hidden =
            format!("[{}].all(l,l.all(x,", numbers(30)).repeat(6) + "true" + &")".repeat(12);
        let wide = format!("{0}.all(a,{0}.all(b,true))", numbers(100));
        for (expression, value) in [
            (hidden.clone(), String::new()),
            // Neither an operator nor a loop hides that the result is not known.
            (format!("{hidden} || true"), String::new()),
            (
                format!("[1,2].exists(n, n == 2 || {hidden})"),
                String::new(),
            ),
            (format!("message.all(m, {wide})"), numbers(100)),
            (chain("message", "x+x+x+x", 6), numbers(1_000)),
        ] {
            let error = over(&expression, &value);
            assert!(matches!(error, OverBudget::Steps { .. }), "{expression}");
        }
        let text = format!("\"{}\"", "x".repeat(1 << 20));
        let error = over(&chain("message", "x+x+x+x", 6), &text);
        assert!(matches!(error, OverBudget::Memory { .. }), "{error}");
    }

    #[test]
    fn ordinary_expressions_stay_within_the_budget_for_large_messages() {
        let item = r#"{"sku":"x","tags":["a","b"],"price":9}"#;
        let order = format!(r#"{{"items":[{}]}}"#, vec![item; 25_000].join(","));
        let listed = format!("message.items.all(i, !(i.price in {}))", numbers(300));
        let keys = vec!["'items' in message"; 20].join("&&");
        for expression in [
            "message.items.all(i, i.tags.exists(t, t + '!' == 'b!') && i.price < 10)".to_owned(),
            listed,
            keys,
        ] {
            assert!(accepts(&expression, &order), "{expression}");
        }
        assert!(accepts("message.all(n, n < 2)", &numbers(500_000)));
    }

    #[test]
    fn a_brief_evaluation_leaves_out_large_messages_and_long_loops() {
        let brief = |count| {
            let expression = "message.all(n, n == 1)";
            with_facts(expression, &numbers(count), Filter::evaluate_briefly)
        };
        assert_eq!(brief(100), Some(Evaluation::True));
        assert_eq!(brief(5_000), None);
        assert_eq!(brief(50_000), None);
    }

    #[test]
    fn an_abandoned_evaluation_ends_early() {
        let (expression, value) = ("message.all(n, n == 1)", numbers(20_000));
        assert!(accepts(expression, &value));
        let abandoned = |filter: &Filter, facts: &Facts<'_>| filter.evaluate(facts, || true);
        assert!(with_facts(expression, &value, abandoned).is_err());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// Loops over lists whose lengths the estimate cannot see run as often as the product of these lengths.
        #[test]
        fn every_iteration_is_paid_for(lengths in prop::collection::vec(1..40_usize, 1..6), elements in 1..40_usize) {
            let loops = lengths.iter().map(|length| format!("[{}].all(l,l.all(x,", numbers(*length)));
            let expression = format!("message.all(m,{}true{})", String::from_iter(loops), "))".repeat(lengths.len()));
            prop_assume!(Filter::parse(&expression).is_ok());
            let iterations = (elements * lengths.iter().product::<usize>()) as u64;
            let brief = with_facts(&expression, &numbers(elements), Filter::evaluate_briefly);
            prop_assert!(matches!(brief, None | Some(Evaluation::True)));
            prop_assert!(brief.is_none() || iterations <= BRIEF_STEPS);
            prop_assert!(brief.is_some() || iterations * 1_000 > BRIEF_STEPS);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_expressions_cause_no_panic(text in "[a-z0-9 .'\"()\\[\\]{}<>=!&|?:,+*/%\\\\\n-]{0,40}|.{0,30}") {
            if Filter::parse(&text).is_ok() {
                accepts(&text, "");
            }
        }
    }
}
