//! Marks the tasks without which a node must not run.
//!
//! Tokio ends only the task that panics. A node without its Raft timers or one of its background loops would still
//! report that it is healthy. So the panic hook of the server ends the process if the task is marked.

tokio::task_local! {
    static ESSENTIAL: ();
}

/// A panic of this future stops the node. The tasks that it spawns are not marked.
pub fn essential<F: Future>(task: F) -> impl Future<Output = F::Output> {
    ESSENTIAL.scope((), task)
}

/// Whether the current thread is polling a future of [`essential`].
pub fn is_in_essential_task() -> bool {
    ESSENTIAL.try_with(|()| ()).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_marked_task_is_essential() {
        let marked = essential(async {
            let child = tokio::spawn(async { is_in_essential_task() });
            (child.await.unwrap(), is_in_essential_task())
        });
        assert_eq!(marked.await, (false, true));
        assert!(!is_in_essential_task());
    }
}
