//! Shrinks a counterexample that is a list: a schedule, a sequence of choices, or the operations of a history.

use std::ops::Range;

/// Removes items from a failing list until no single item can be removed (delta debugging; the result is 1-minimal).
///
/// It first tries to remove runs of `chunk` items, from the front, and halves `chunk` after each pass. Then it cycles
/// through the single items until every one has been tried since the last removal.
///
/// `test` receives a candidate. It returns `None` if the candidate does not fail. Otherwise it returns the list to
/// continue with: the candidate, or a shorter list that it knows to fail too.
pub fn shrink<T: Clone>(mut items: Vec<T>, mut chunk: usize, test: &mut dyn FnMut(Vec<T>) -> Option<Vec<T>>) -> Vec<T> {
    while chunk > 1 {
        let mut at = 0;
        while at < items.len() {
            let end = items.len().min(at + chunk);
            match test(without(&items, at..end)) {
                Some(shorter) => items = shorter,
                None => at = end,
            }
        }
        chunk /= 2;
    }
    let (mut at, mut needed) = (0, 0);
    while needed < items.len() {
        at %= items.len();
        match test(without(&items, at..at + 1)) {
            Some(shorter) => (items, needed) = (shorter, 0),
            None => (at, needed) = (at + 1, needed + 1),
        }
    }
    items
}

fn without<T: Clone>(items: &[T], range: Range<usize>) -> Vec<T> {
    [&items[..range.start], &items[range.end..]].concat()
}

#[cfg(test)]
mod tests {
    use super::shrink;

    #[test]
    fn shrinking_retries_an_item_after_removing_its_dependent() {
        let fails = |items: &Vec<u8>| items.contains(&2) && (items.contains(&1) || !items.contains(&3));
        assert_eq!(shrink(vec![1, 2, 3, 4], 1, &mut |items| Some(items).filter(fails)), [2]);
    }

    #[test]
    fn removing_chunks_shrinks_a_long_list_in_few_attempts() {
        let mut tests = 0;
        let shrunk = shrink((0..1000).collect(), 1000, &mut |items| {
            tests += 1;
            (items.contains(&17) && items.contains(&803)).then_some(items)
        });
        assert_eq!(shrunk, [17, 803]);
        assert!(tests < 50, "{tests} tests");
    }

    #[test]
    fn shrinking_continues_with_the_list_that_the_callback_returns() {
        let mut tests = 0;
        let shrunk = shrink((0..1000).collect(), 1, &mut |items| {
            tests += 1;
            Some(items[..=items.iter().position(|&item| item == 2)?].to_vec())
        });
        assert_eq!((shrunk, tests), (vec![2], 3));
    }
}
