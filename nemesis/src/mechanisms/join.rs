//! Helpers that wait for several futures at once, and poll them in order.

use std::future::{Future, poll_fn};
use std::task::Poll;

use crate::mechanisms::BoxFuture;

/// Waits for all futures, and returns their results in order.
pub fn join_all<'a, T: Send + 'a>(
    futures: impl IntoIterator<Item = impl Future<Output = T> + Send + 'a>,
) -> BoxFuture<'a, Vec<T>> {
    let boxed = |future| -> BoxFuture<'a, T> { Box::pin(future) };
    Box::pin(join(futures.into_iter().map(boxed).collect()))
}

async fn join<T>(mut open: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    let mut done: Vec<Option<T>> = open.iter().map(|_| None).collect();
    poll_fn(|context| {
        for (future, result) in open.iter_mut().zip(&mut done) {
            if result.is_none()
                && let Poll::Ready(value) = future.as_mut().poll(context)
            {
                *result = Some(value);
            }
        }
        match done.iter().all(Option::is_some) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        }
    })
    .await;
    done.into_iter().flatten().collect()
}

/// Waits for the first future, and returns its index and result. Without futures, waits forever.
pub fn first<'a, T: Send + 'a>(
    futures: impl IntoIterator<Item = impl Future<Output = T> + Send + 'a>,
) -> BoxFuture<'a, (usize, T)> {
    let boxed = |future| -> BoxFuture<'a, T> { Box::pin(future) };
    Box::pin(first_of(futures.into_iter().map(boxed).collect()))
}

async fn first_of<T>(mut waiting: Vec<BoxFuture<'_, T>>) -> (usize, T) {
    poll_fn(move |context| {
        for (place, future) in waiting.iter_mut().enumerate() {
            if let Poll::Ready(output) = future.as_mut().poll(context) {
                return Poll::Ready((place, output));
            }
        }
        Poll::Pending
    })
    .await
}
