// Offers the tour until the user takes it, declines it, or starts a race.

const KEY = 'synod-welcomed';

export function stopOffering() {
  document.getElementById('welcome')?.remove();
  try {
    localStorage.setItem(KEY, 'yes');
  } catch {
    // Without storage, every visit is the first.
  }
}

export function offerTour() {
  const offer = document.getElementById('welcome');
  if (!offer) return;
  offer.querySelector('button').addEventListener('click', stopOffering);
  document.querySelector('.races').addEventListener('submit', stopOffering);
  try {
    offer.hidden = localStorage.getItem(KEY) !== null;
  } catch {
    offer.hidden = false;
  }
}
